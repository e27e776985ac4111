/**
 * The course of a run with a focus. No signer crashes. Instead, operators take one step after
 * another, peers join by state sync, and the subscriber goes away and returns.
 */
import { Dice } from '../dice.js'
import { type Client, KEYS } from './client.js'
import type { Cluster } from './cluster.js'
import type { Host } from './host.js'
import type { Operator } from './operator.js'
import type { Subscriber } from './subscriber.js'
import { DELTA_MS } from './variation.js'

const ROUNDS = 2
/** These writes arrive while the epoch ends. */
const WRITES_PER_STEP = 3
const PEERS_PER_ROUND = 2
const JOIN_MS = 2_500
const LONG_RETENTION_SECONDS = 3600
const STEP_MS = 5_000

/** Resolves with any honest signer, because none has crashed last. */
export async function runComingsAndGoings(
  cluster: Cluster,
  client: Client,
  operator: Operator,
  subscriber: Subscriber | undefined,
): Promise<Host> {
  const dice = new Dice(`comings and goings/${cluster.variation.seed}`)
  const host = dice.pick(cluster.honestMembers)
  await cluster.sleep(1_500)
  for (let round = 0; round < ROUNDS; round++) {
    if (subscriber && dice.chance(0.5)) await subscriber.stayAway(dice.pick([2_500, 4_000]))
    await cluster.sleep(500 + dice.upTo(500))
    if (!operator.isBusy) cluster.spawn(operator.reconfigure(dice.pick(['upgrade', 'retention']), host))
    for (let i = 0; i < WRITES_PER_STEP; i++) {
      await cluster.sleep(dice.upTo(2 * DELTA_MS))
      const write = client.newWrite([dice.pick(KEYS)], client.usualLifetimeSeconds)
      cluster.spawn(client.write(dice.pick(cluster.members), [write]))
    }
    await cluster.within(STEP_MS, () => !operator.isBusy)
    await cluster.sleep(dice.upTo(1_000))
    for (let i = 0; i < PEERS_PER_ROUND; i++) await replacePeer(cluster)
  }
  if ((cluster.manifest.retentionSeconds ?? LONG_RETENTION_SECONDS) === LONG_RETENTION_SECONDS) return host
  // Long waits cost less once epochs are rare. The signers collect their garbage first.
  await cluster.within(2 * STEP_MS, () => cluster.honestMembers.every(({ replica }) => replica?.journal.logs.first))
  if (!operator.isBusy) cluster.spawn(operator.reconfigure('retention', host, LONG_RETENTION_SECONDS))
  return host
}

/** Each node costs time, so a new peer takes the place of the previous one. */
async function replacePeer(cluster: Cluster): Promise<void> {
  await cluster.peers.at(-1)?.stop()
  cluster.peers.pop()
  const peer = cluster.addPeer()
  await cluster.within(JOIN_MS, () => peer.replica?.state === 'running')
}
