/** A client's own line in front of a cluster that ends a fixed number of calls a second, in virtual time. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError } from '../../src/lib/base/errors.js'
import { FLOOR, OverloadLimit } from '../../src/lib/client/submitting/overload-limit.js'
import { SlowSigners } from '../../src/lib/client/submitting/slow-signers.js'
import { Dice } from '../simulation/dice.js'
import { virtualizeGlobals } from '../simulation/replicas/virtual-globals.js'
import { VirtualTime } from '../simulation/replicas/virtual-time.js'

const TIMEOUT_MS = 10_000
const STEP_MS = 100

/** It executes every call that reaches it, however late. */
class Cluster {
  readonly time = new VirtualTime()
  perSecond = 1000
  readonly #queue: (() => void)[] = []

  readonly execute = () => new Promise<void>((resolve) => this.#queue.push(resolve))

  offer(limit: OverloadLimit, count: number, timeoutMs = TIMEOUT_MS) {
    const fate = { timely: 0, late: 0, refused: 0 }
    const sentAt = this.time.now
    for (let i = 0; i < count; i++)
      limit.run(timeoutMs, this.execute).then(
        () => fate[this.time.now - sentAt <= timeoutMs ? 'timely' : 'late']++,
        (error) => (fate.refused += Number(error.code === 'BUSY' && error.detail === 'overloaded' && error.definite)),
      )
    return fate
  }

  async run(durationMs: number, onStep = () => {}) {
    for (let step = 0; step < durationMs / STEP_MS; step++) {
      onStep()
      await this.time.run(new Promise((resolve) => setTimeout(resolve, STEP_MS)), 2 * STEP_MS)
      for (const end of this.#queue.splice(0, (this.perSecond * STEP_MS) / 1000)) end()
    }
  }
}

function withCluster(name: string, body: (cluster: Cluster, limit: OverloadLimit) => Promise<void>) {
  test(name, async () => {
    const cluster = new Cluster()
    const restore = virtualizeGlobals(cluster.time, new Dice(name))
    await body(cluster, new OverloadLimit()).finally(restore)
  })
}

for (const clients of [1, 4])
  withCluster(`OVERLOAD-9: ${clients} clients keep the excess of a tenfold load from the signers`, async (cluster) => {
    const limits = Array.from({ length: clients }, () => new OverloadLimit())
    const fates: ReturnType<Cluster['offer']>[] = []
    await cluster.run(20_000, () => fates.push(...limits.map((limit) => cluster.offer(limit, 1000 / clients))))
    await cluster.run(5000)
    const sum = (kind: 'timely' | 'late' | 'refused') => fates.reduce((total, fate) => total + fate[kind], 0)
    assert.is(sum('timely') + sum('refused'), 200_000)
    assert.ok(sum('timely') >= 20_000, `${sum('timely')} results`)
  })

withCluster(
  'OVERLOAD-9: a burst that fits loses nothing, even beside a call that is refused',
  async (cluster, limit) => {
    const burst = cluster.offer(limit, 8500)
    const impatient = cluster.offer(limit, 1, 200)
    await cluster.run(TIMEOUT_MS)
    assert.equal([burst.timely, impatient.refused], [8500, 1])
  },
)

withCluster('OVERLOAD-9: calls wait at the signers for the end of an outage', async (cluster, limit) => {
  cluster.offer(limit, 10)
  await cluster.run(STEP_MS)
  cluster.perSecond = 0
  const fates: ReturnType<Cluster['offer']>[] = []
  await cluster.run(12_000, () => fates.push(cluster.offer(limit, 5)))
  cluster.perSecond = 1000
  await cluster.run(1000)
  assert.not.ok(fates.some(({ refused }) => refused > 0))
})

withCluster('OVERLOAD-9: a call that waits gets only the rest of its timeout', async (cluster, limit) => {
  cluster.perSecond = 0
  cluster.offer(limit, 1000)
  const deadline = limit.run(TIMEOUT_MS, async (leftMs) => cluster.time.now + leftMs)
  await cluster.run(3000)
  cluster.perSecond = 1000
  await cluster.run(1000)
  assert.is(await deadline, TIMEOUT_MS)
})

/** Makes calls at a fixed rate, and returns how many of them fail. */
async function countRefused(cluster: Cluster, durationMs: number, perSecond: number, call: () => Promise<unknown>) {
  let refused = 0
  await cluster.run(durationMs, () => {
    for (let i = 0; i < (perSecond * STEP_MS) / 1000; i++) call().catch(() => refused++)
  })
  return refused
}

const delay = (delayMs: number) => new Promise((resolve) => setTimeout(resolve, delayMs))

withCluster('OVERLOAD-9: a cluster whose distance takes much of the timeout is not overloaded', async (cluster) => {
  const limit = new OverloadLimit(FLOOR.ofUser)
  assert.is(await countRefused(cluster, 10_000, 20, () => limit.run(2000, () => delay(700))), 0)
  await cluster.run(2000)
})

withCluster('OVERLOAD-9: a signer cannot hold the limit down by delaying all but a few results', async (cluster) => {
  const [limit, slow] = [new OverloadLimit(100), new SlowSigners()]
  let [inFlight, started] = [0, 0]
  const write = async () => {
    const [signer, startedAt] = [slow.has(0) ? 1 : 0, performance.now()]
    inFlight++
    await delay(signer === 0 && started++ % 10 > 0 ? 0.45 * TIMEOUT_MS : 50)
    slow.record(signer, startedAt, inFlight--)
  }
  const call = () => limit.run(TIMEOUT_MS, write)
  await countRefused(cluster, 30_000, 100, call)
  assert.is(await countRefused(cluster, 5000, 100, call), 0)
  await cluster.run(TIMEOUT_MS)
})

withCluster('OVERLOAD-10: after a refusal by the signers, only a repeat passes the limit', async (cluster, limit) => {
  const refusal = new MusigError('BUSY', 'too much load', { detail: 'overloaded' })
  await limit.run(TIMEOUT_MS, () => Promise.reject(refusal)).catch(() => {})
  cluster.perSecond = 0
  const during = cluster.offer(limit, 10)
  const repeat = limit.run(TIMEOUT_MS, cluster.execute, () => false)
  await cluster.run(3000)
  assert.is(during.refused, 9)
  const afterwards = cluster.offer(limit, 10)
  await cluster.run(1000)
  assert.is(afterwards.refused, 0)
  cluster.perSecond = 1000
  await cluster.run(STEP_MS)
  await repeat
})

test.run()
