/** One seeded run of real replicas: load, faults, and then a check that the cluster is live. */
import { inspect } from 'node:util'
import * as assert from 'uvu/assert'
import { Cluster } from './cluster.js'
import type { Host } from './host.js'

const DOCUMENTS = ['a', 'b', 'c', 'd', 'e']
const CLIENTS = 3
const MAX_THINK_MS = 2_000
/** How long the cluster may take to recover from the faults, in virtual milliseconds. */
const RECOVERY_MS = 180_000
const RUN_LIMIT_MS = 3_600_000

/** Throws if the run is unsafe or stuck. The error ends with `logLines` lines of the nodes' logs. */
export async function simulateReplicas(
  seed: number | string,
  scenario: (cluster: Cluster) => Promise<void>,
  logLines = 30,
) {
  const cluster = new Cluster(seed)
  const { time, hosts } = cluster
  try {
    await time.run(Promise.race([scenario(cluster), cluster.failure]), RUN_LIMIT_MS)
    return { ...cluster.counts, trace: cluster.trace }
  } catch (error) {
    const lines = [...hosts.map(describe), ...cluster.lines.slice(-logLines)]
    throw new Error(`seed ${seed}, at ${Math.round(time.now)} ms: ${inspect(error)}\n${lines.join('\n')}`)
  } finally {
    for (const host of hosts) host.crash(false)
    await time.run(Promise.all(hosts.map((host) => host.stop())), RUN_LIMIT_MS)
  }
}

function describe({ name, replica, isUp }: Host): string {
  if (!replica) return `${name}: ${isUp ? 'restarting' : 'down'}`
  const { state, journal, executor } = replica
  return `${name}: ${state} in epoch ${journal.manifest.epoch}, ${journal.logs.count} ordered, ${executor.executedBatches} executed, ${journal.pruned} pruned`
}

export async function withFaults(cluster: Cluster, faults: number): Promise<void> {
  const { time, random, signers, peers } = cluster
  let isLoaded = true
  for (const host of [...signers, peers[0], peers[1]]) host.start()
  const clients = Array.from({ length: CLIENTS }, async () => {
    for (; isLoaded; await time.sleep(random.upTo(MAX_THINK_MS))) {
      const name = random.pick(DOCUMENTS)
      await cluster.write(name)
      cluster.read(random.pick(cluster.hosts), name).catch(cluster.fail)
    }
  })
  for (let fault = 0; fault < faults; fault++) {
    await time.sleep(random.upTo(6_000))
    if (fault === Math.floor(faults / 2)) peers[2].start()
    await injectFault(cluster)
  }
  await loseSigner(cluster)
  isLoaded = false
  await Promise.all(clients)
  await checkConvergence(cluster)
}

/** Takes down one signer and one peer, or everything, and starts them again. */
async function injectFault(cluster: Cluster): Promise<void> {
  const { time, random, signers, peers, manifest } = cluster
  const isTotal = random.upTo(4) === 0
  const victims = (isTotal ? cluster.hosts : [random.pick(signers), random.pick(peers)]).filter(({ isUp }) => isUp)
  // After a long absence the others have pruned, so the node returns by state sync.
  const downMs = isTotal || random.upTo(1) ? 1_000 : 3_000 * (manifest.retentionSeconds ?? 0) + 5_000
  const interrupt = async (host: Host, kind: 'stop' | 'crash' | 'crash at a disk step', forMs: number) => {
    const losesPower = random.upTo(1) === 0
    if (kind === 'stop') await host.stop()
    if (kind === 'crash at a disk step') {
      host.crashAtDiskStep(random.upTo(15), losesPower)
      await cluster.within(8_000, () => !host.isUp)
    }
    host.crash(losesPower)
    cluster.log(host, `FAULT: ${kind}${losesPower && kind !== 'stop' ? ', with a power loss' : ''}`)
    await time.sleep(forMs + random.upTo(500))
    host.start()
  }
  await Promise.all(
    victims.map(async (host) => {
      await interrupt(host, isTotal ? 'crash' : random.pick(['stop', 'crash', 'crash at a disk step']), downMs)
      if (!isTotal && random.upTo(1) === 0) await interrupt(host, 'crash at a disk step', 0)
    }),
  )
}

/** One signer dies permanently, while others may still be recovering. The rest must replace it. */
async function loseSigner(cluster: Cluster): Promise<void> {
  const { random, signers, spare } = cluster
  const lost = random.pick(signers)
  lost.crash(false)
  cluster.log(lost, 'FAULT: dies permanently')
  assert.ok(await cluster.replace(signers.indexOf(lost), RECOVERY_MS), `stuck: ${lost.name} is not replaced`)
  spare.start()
  assert.ok(
    await cluster.within(RECOVERY_MS, () => spare.replica?.state === 'running'),
    'stuck: the spare does not vote',
  )
}

/** Every running node must reach the same state, in which each write took effect exactly once. */
async function checkConvergence(cluster: Cluster): Promise<void> {
  const written = await Promise.all(DOCUMENTS.map((name) => cluster.write(name)))
  assert.not(written.includes(false), 'stuck: a write expired after the faults')
  const running = cluster.hosts.filter(({ isUp }) => isUp)
  const hasConverged = () =>
    running.every(({ replica }) => replica?.state === 'running') &&
    new Set(running.map(({ replica }) => replica?.executor.executedBatches)).size === 1
  assert.ok(await cluster.within(RECOVERY_MS, hasConverged), 'stuck: a node does not catch up')
  assert.is(new Set(running.map(({ replica }) => replica?.executor.machineDigest)).size, 1, 'the states differ')
  const check = async (host: Host, name: string) =>
    assert.is(await cluster.read(host, name), cluster.versions.get(name), `${name} at ${host.name}`)
  await Promise.all(running.flatMap((host) => DOCUMENTS.map((name) => check(host, name))))
}
