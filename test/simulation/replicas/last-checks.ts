/** What must hold once the cluster serves again, beyond its liveness. */
import type { Cluster } from './cluster.js'
import type { Host } from './host.js'
import { Stuck } from './liveness.js'
import { endsInTime } from './step-limit.js'

const BOUND_MS = 200_000
/** Without this file, a start replays all the records that garbage collection has left. */
const NEWEST_CHECKPOINT = 'checkpoint'

/** A new peer must get the state by state sync. */
export async function checkJoining(cluster: Cluster): Promise<void> {
  const peer = cluster.addPeer()
  await expectCaughtUp(cluster, [peer], 'a new peer does not join')
}

/** Each store must replay. One signer restarts at a time, because it then counts as faulty. */
export async function checkStores(cluster: Cluster): Promise<void> {
  for (const host of cluster.honestMembers.filter(({ isUp }) => isUp)) {
    host.crash(false)
    host.store.entries.delete(NEWEST_CHECKPOINT)
    host.start()
    await expectCaughtUp(cluster, [host], `${host.name} does not return after a replay of its records`)
  }
}

async function expectCaughtUp(cluster: Cluster, hosts: Host[], failure: string): Promise<void> {
  const all = () => [...hosts, ...cluster.honestMembers.filter(({ isUp }) => isUp)]
  const catchingUp = cluster.within(Number.POSITIVE_INFINITY, () => cluster.haveCaughtUp(all()))
  if (!(await endsInTime(cluster, catchingUp, BOUND_MS))) throw new Stuck(failure)
}
