// time limit: 600 s
/**
 * A cluster under retention whose execution always lags by seconds, and so crosses every epoch
 * late. Its nodes still prune, restart, sync their state, feed a sink and agree.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Task } from '../../src/lib/node/execution/machine-runtime.js'
import { machineByName } from '../../src/lib/protocol/machines/built-in-machines.js'
import { until } from '../until.js'
import { LaggingRuntime } from './execution/lagging-runtime.js'
import { loaded } from './execution/loaded-machine.js'
import { RetentionCluster } from './retention-fixture.js'
import { peerStatus, type StartedPeer, startPeer } from './signers-fixture.js'

const RETENTION_SECONDS = 10
const DELAY_MS = 3_000
const LIMIT_MS = 120_000
const SIGNERS = [0, 1, 2, 3, 4]

test('nodes whose execution lags across epochs prune, restart, sync their state and agree', async () => {
  const cluster = await RetentionCluster.create(SIGNERS.length, RETENTION_SECONDS)
  const runtimes: LaggingRuntime[] = []
  const dueAt = new Map<string, number>()
  /** A transaction on the key `slow` finishes some seconds after any node first tried it. */
  const verdictOf = ({ transaction, position: { txId } }: Task) => {
    if (!dueAt.has(txId)) dueAt.set(txId, Date.now() + (transaction.deps.includes('slow') ? DELAY_MS : 0))
    return Date.now() >= (dueAt.get(txId) ?? 0) ? 'run' : 'wait'
  }
  const openRuntime = async () => {
    const runtime = new LaggingRuntime(loaded(machineByName('append')), () => machineByName('append'), verdictOf)
    runtimes.push(runtime)
    return runtime
  }
  cluster.openRuntime = openRuntime
  const timer = setInterval(() => {
    for (const runtime of runtimes) runtime.proceed()
  }, 200)
  const acknowledged: string[] = []
  const sink = join(cluster.files.folder, 'sink.jsonl')
  let isLoading = true
  let peer: StartedPeer | undefined
  let slowLoad: Promise<void> | undefined
  try {
    for (const index of SIGNERS) await cluster.start(index, index === 1 ? { sinks: [`jsonl:${sink}`] } : {})
    cluster.startLoad()
    slowLoad = (async () => {
      while (isLoading) {
        acknowledged.push((await cluster.submit(0, 'slow')).txId)
      }
    })()
    slowLoad.catch(() => {})
    await cluster.until(1, 'prunes', ({ pruned }) => pruned > 0)
    await cluster.stop(1)
    await cluster.start(1, { sinks: [`jsonl:${sink}`] })

    await cluster.stop(4)
    const { executed } = await cluster.status(0)
    for (const index of [0, 1, 2, 3]) await cluster.until(index, 'prunes', ({ pruned }) => pruned > executed + 10)
    await cluster.start(4)
    const started = await startPeer({ ...cluster.files, openRuntime }, 'peer', { fromSnapshot: true })
    peer = started
    await cluster.until(4, 'returns', (status) => status.health === 'ready' && status.executed > executed + 10)
    await until('the peer has a state', async () => (await peerStatus(started)).executed > executed, LIMIT_MS, 500)

    isLoading = false
    await slowLoad
    await cluster.stopLoad()
    const agree = async () => {
      const all = await Promise.all([...SIGNERS.map((index) => cluster.status(index)), peerStatus(started)])
      const states = all.map(
        ({ transactions, machineDigest, machine }) => `${transactions} ${machineDigest} ${machine.lag}`,
      )
      return new Set(states).size === 1 && all[0]?.machine.lag === 0 && all[1]?.sinks[0]?.behind === 0
    }
    await until('all nodes agree', agree, LIMIT_MS, 500)
    const delivered = readFileSync(sink, 'utf8')
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line).txId)
    assert.is(new Set(delivered).size, delivered.length)
    assert.equal(
      delivered.filter((txId) => acknowledged.includes(txId)),
      acknowledged,
    )
    assert.ok(runtimes.some(({ epochsCrossedLate }) => epochsCrossedLate > 0))
  } finally {
    isLoading = false
    await peer?.stop()
    await cluster.end()
    await slowLoad?.catch(() => {})
    clearInterval(timer)
  }
})

test.run()
