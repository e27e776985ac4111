// runs in CI
// time limit: 300 s
/** Scripted runs of real replicas in which a signer and a peer miss reconfigurations and pruning. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { freshSeed } from '../../fresh-seed.js'
import type { Client } from '../../simulation/replicas/client.js'
import type { Cluster } from '../../simulation/replicas/cluster.js'
import { Faults } from '../../simulation/replicas/faults.js'
import type { Host } from '../../simulation/replicas/host.js'
import { Liveness } from '../../simulation/replicas/liveness.js'
import { Operator, type StepType } from '../../simulation/replicas/operator.js'
import { simulateReplicas } from '../../simulation/replicas/run.js'
import { DELTA_MS, type Variation, variationOf } from '../../simulation/replicas/variation.js'

const LIMIT_MS = 120_000

interface Script extends Partial<Pick<Variation, 'n' | 'deltaMs' | 'snapshotEvery'>> {
  /** Whether the cluster adopts its period only after the two nodes have left. */
  adopts?: true
  leavesAtOnce?: true
  hasArchive?: true
  /** A step that follows the pruning. */
  change?: StepType
  /** What then happens to a current signer. */
  fault?: 'death' | 'death and outage' | 'lost store'
  isException?: true
}

const SCRIPTS: Record<string, Script> = {
  'a missed adoption': { adopts: true },
  'a missed adoption before the first batch': {
    adopts: true,
    leavesAtOnce: true,
    deltaMs: 0,
    snapshotEvery: 4,
    fault: 'death',
  },
  'a missed adoption that an archive signer supplies': { adopts: true, hasArchive: true, deltaMs: 0 },
  'a missed adoption, an admission and a death': { adopts: true, change: 'admit', fault: 'death' },
  'an admission and a death': { change: 'admit', fault: 'death' },
  'an admission, a death and an outage': { change: 'admit', fault: 'death and outage' },
  'an admission and a lost store': { change: 'admit', fault: 'lost store' },
  'an eviction, a death and an outage': { n: 6, change: 'evict', fault: 'death and outage' },
  'a replacement and a death among seven': { n: 7, change: 'replace', fault: 'death and outage' },
  'a replacement and a death leave two of five, who confirm nothing': {
    change: 'replace',
    fault: 'death',
    isException: true,
  },
  'so do a replacement and a lost store': { change: 'replace', fault: 'lost store', isException: true },
}

async function play(script: Script, cluster: Cluster, client: Client): Promise<void> {
  const operator = new Operator(cluster)
  const [absent, victim, removed, archive] = cluster.dice.shuffled<Host>(cluster.members) as [Host, Host, Host, Host]
  const untilAll = async (what: string, holds: (journal: NonNullable<Host['replica']>['journal']) => boolean) => {
    const hosts = cluster.members.filter(({ isUp, isArchive }) => isUp && !isArchive)
    const isDone = () => hosts.every(({ replica }) => replica && holds(replica.journal))
    assert.ok(await cluster.within(LIMIT_MS, isDone), `the signers do not ${what}`)
  }
  // A search for the current signers would get ahead of the archive signer.
  if (!script.hasArchive) cluster.spawn(operator.attend())
  await cluster.sleep(500)
  if (script.hasArchive) {
    await archive.stop()
    archive.isArchive = true
    archive.start()
  }
  cluster.spawn(client.load())
  if (!script.leavesAtOnce) await untilAll('execute', ({ logs }) => logs.count > 1)
  for (const host of [absent, ...cluster.peers]) host.crash(false)
  if (script.adopts) await operator.reconfigure('retention', removed)
  const missed = cluster.history.batches.size
  await untilAll('prune', ({ pruned }) => pruned > missed)
  client.isLoading = false
  if (script.hasArchive) {
    await archive.stop()
    absent.start()
    assert.ok(await cluster.within(LIMIT_MS, () => absent.hasMissedRetention))
  }
  if (script.change) {
    await operator.reconfigure(script.change, removed)
    await cluster.sleep(500)
  }
  if (script.fault === 'lost store') victim.loseStore()
  if (script.fault === 'death and outage') for (const host of cluster.hosts) host.crash(true)
  const liveness = new Liveness(cluster, client, operator, new Faults(cluster, operator))
  await liveness.checkWithout(script.fault?.startsWith('death') ? [victim] : [])
  assert.not.ok(absent.replica?.journal.hasRejoined, 'the signer needed its operator')
}

for (const [name, script] of Object.entries(SCRIPTS))
  test(name, async () => {
    const { n = 5, deltaMs = DELTA_MS, snapshotEvery = 0, adopts, isException } = script
    const variation = {
      ...variationOf(freshSeed(1_000_000)),
      ...{ n, deltaMs, snapshotEvery, retentionSeconds: adopts ? 0 : 2, peers: 1, attack: undefined, stallShare: 0 },
    }
    const { verdict, violations } = await simulateReplicas(variation, { course: (...parts) => play(script, ...parts) })
    assert.is(verdict, isException ? 'unknown' : 'ok', violations.join('\n'))
  })

test.run()
