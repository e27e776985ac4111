/** Cluster time stays right with wrong, jumping and lying clocks (protocol/clocks.md). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Reply } from '../../../src/lib/node/replica/driver.js'
import { doubtRejections } from '../../../src/lib/node/replica/voting/doubt-rejections.js'
import { transactionOf } from '../../../src/lib/protocol/machines/compliance-test-harness.js'
import { clockWarnings, medianSkewMs } from '../../../src/lib/tools/cluster/status/clock-skew.js'
import { SimulatedClocks, START_MS, YEAR_MS } from './simulated-clocks.js'

const FIVE = { n: 5, quorum: 4, timeBoundMs: 10_000 }
const linked = (manifest: SimulatedClocks['manifest'], errorMs?: number[]) =>
  new SimulatedClocks(manifest, errorMs).link('connected').run(10)

function assertRight(clocks: SimulatedClocks, withinMs = 2): void {
  for (const signer of clocks.signers.keys())
    assert.ok(Math.abs(clocks.errorOf(signer)) <= withinMs, `signer ${signer} is off by ${clocks.errorOf(signer)} ms`)
}

test('one clock that is wrong from the start moves no cluster time, and all signers report it', () => {
  for (const [n, quorum] of [
    [3, 3],
    [4, 4],
    [5, 4],
  ] as const)
    for (const errorMs of [10 * YEAR_MS, -60_000, -2 * START_MS]) {
      const clocks = linked({ ...FIVE, n, quorum }, [errorMs])
      assertRight(clocks)
      for (const exchange of clocks.signers) {
        const { confirmed, skewMs } = exchange.status()
        assert.ok(confirmed)
        assert.equal(
          skewMs.map((ms) => Math.sign(Math.trunc((ms ?? Number.NaN) / 1000)) + 0),
          clocks.errorMs.map(Math.sign),
        )
      }
    }
})

test('a jump of the own clock changes nothing at any moment, and the others notice at once', () => {
  const clocks = linked(FIVE)
  clocks.errorMs[4] = YEAR_MS
  assertRight(clocks)
  assert.not.ok(clocks.signer(4).read().isConfirmed)
  assertRight(clocks.run(10))
  assert.ok(clocks.signer(4).read().isConfirmed)
  assert.ok((clocks.signer(0).status().skewMs[4] ?? 0) > YEAR_MS - 10)
  clocks.errorMs[4] = 0
  assert.equal(clocks.run(1010).signer(0).status().skewMs, [0, 0, 0, 0, 0])
})

test('a signer that hears too few clocks keeps its cluster time, or says that it has none', () => {
  const clocks = linked(FIVE).link('disconnected', 4)
  clocks.errorMs[4] = -YEAR_MS
  assertRight(clocks.run(60_000))
  assert.not.ok(new SimulatedClocks(FIVE).run(2000).signer(0).read().isConfirmed)
  assert.ok(new SimulatedClocks({ n: 1, quorum: 1 }).run(1000).signer(0).read().isConfirmed)
})

test('two halves that disagree confirm nothing', () => {
  const clocks = linked({ ...FIVE, n: 4 }, [YEAR_MS, YEAR_MS])
  assert.equal(
    clocks.signers.filter((exchange) => exchange.read().isConfirmed),
    [],
  )
})

test('hosts that were suspended together move on to the true time', () => {
  const clocks = linked(FIVE)
  clocks.now += 3_600_000
  clocks.suspendedMs.fill(3_600_000)
  assertRight(clocks.run(1010))
})

test('a signer that withholds its clock keeps nobody at the time from before a suspension or a correction', () => {
  const manifest = { ...FIVE, n: 4 }
  const [suspended, corrected] = [linked(manifest), linked(manifest, Array(4).fill(YEAR_MS))]
  suspended.now += 3_600_000
  suspended.suspendedMs.fill(3_600_000)
  corrected.errorMs.fill(0)
  for (const clocks of [suspended, corrected]) {
    clocks.delayMs = (from) => (from === 3 ? Number.POSITIVE_INFINITY : 1)
    clocks.run(3000)
    for (const honest of [0, 1, 2]) assert.ok(Math.abs(clocks.errorOf(honest)) <= 2, `signer ${honest}`)
  }
})

test('half of a quorum’s clocks move no cluster time while the others are silent', () => {
  const clocks = linked({ ...FIVE, n: 4 })
  clocks.delayMs = (from) => (from >= 2 ? Number.POSITIVE_INFINITY : 1)
  clocks.errorMs.fill(YEAR_MS, 0, 2)
  assertRight(clocks.run(3000))
})

test('slow round trips cause no skew, and do not undo a good reading', () => {
  const slow = new SimulatedClocks(FIVE)
  slow.delayMs = (from, to) => (from < to ? 8000 : 1)
  assertRight(slow.link('connected').run(9000), 0)
  assert.equal(slow.signer(2).status().skewMs, [0, 0, 0, 0, 0])
  const clocks = linked(FIVE, [YEAR_MS])
  clocks.delayMs = () => 4000
  assertRight(clocks.run(45_000), 100)
})

test('a Byzantine signer counts as one clock, whatever and however often it responds', () => {
  const clocks = linked(FIVE, [-YEAR_MS])
  for (const sentAt of [0, 5, 2 ** 52])
    for (const timeMs of [0, 2 ** 53 - 1])
      for (const from of [4, 4, 4, 7, 8, 9]) {
        for (const to of [0, 1])
          clocks.signer(to).recordStep({ type: 'message', now: 0, from, message: { type: 'clock', sentAt, timeMs } })
        assertRight(clocks)
      }
})

test('Byzantine signers that connect first do not set the time of a signer that starts', () => {
  const clocks = new SimulatedClocks({ n: 7, quorum: 5, timeBoundMs: 10_000 }, [0, YEAR_MS, YEAR_MS])
  for (const signer of [1, 2, 3, 4]) {
    clocks.signer(0).recordStep({ type: 'connected', now: 0, signer })
    assert.is(clocks.run(10).errorOf(0), 0)
  }
  assert.ok(clocks.signer(0).read().isConfirmed)
})

test('an idle link carries one request and one response in each direction in 30 s', () => {
  const clocks = linked(FIVE)
  clocks.sent = 0
  assert.is(clocks.run(320_000).sent, 10 * 2 * 5 * 4)
})

test('in a large cluster, overdue responses cause no more requests than usual, and each clock has its turn', () => {
  const n = 40
  const clocks = new SimulatedClocks({ n, quorum: 31, timeBoundMs: 10_000 })
  clocks.delayMs = () => Number.POSITIVE_INFINITY
  clocks.link('connected').sent = 0
  assert.is(clocks.run(5_000).sent, 5 * n)
  clocks.delayMs = () => 1
  assert.not.ok(
    clocks
      .run(n * 1000)
      .signer(0)
      .status()
      .skewMs.includes(null),
  )
})

test('without a time bound a signer keeps using its own clock', () => {
  assert.is(linked({ n: 5, quorum: 4 }, [YEAR_MS]).errorOf(0), YEAR_MS)
})

test('a rejection because of a doubtful clock becomes busy, and any other stands', () => {
  const statusOf = (clocks: SimulatedClocks, expiresIn: number, retentionSeconds?: number) => {
    const transaction = { ...transactionOf({ deps: ['a'], payload: 1 }), expiry: START_MS / 1000 + expiresIn }
    const reply: Reply = { type: 'reply', requestId: 1, txId: '', status: 'rejected', reason: 'some reason' }
    return doubtRejections([reply], [transaction], { ...clocks.manifest, retentionSeconds }, clocks.signer(0))[0]
      ?.status
  }
  const stored = { n: 5, quorum: 4 }
  assert.is(statusOf(linked(stored, [YEAR_MS]), 600), 'busy')
  assert.is(statusOf(linked(stored, [-YEAR_MS]), 600, 3600), 'busy')
  assert.is(statusOf(new SimulatedClocks(FIVE, [YEAR_MS]), 600), 'busy')
  assert.is(statusOf(linked(stored, [-YEAR_MS]), 600), 'rejected')
  assert.is(statusOf(linked(stored), -600), 'rejected')
  assert.is(statusOf(new SimulatedClocks(stored), -600), 'rejected')
  assert.is(statusOf(linked(FIVE, [YEAR_MS]), -600), 'rejected')
})

test('the status names the signer with the wrong clock, and no signer that a single node accuses', () => {
  const reports = linked(FIVE, [0, -90_500]).signers.map((exchange) => exchange.status())
  reports[4] = { timeMs: 0, confirmed: true, skewMs: [YEAR_MS, 0, YEAR_MS, 0, 0] }
  const signers = reports.map((_, index) => {
    return { index, state: 'ready', clockSkewMs: medianSkewMs(reports, index), knowsClusterTime: true }
  })
  const [warning, ...others] = clockWarnings({ timeBoundMs: 10_000, signers })
  assert.match(warning ?? '', /^The clock of signer 1 is 90.5s behind cluster time\..* NTP$/)
  assert.equal(others, [])
})

test('a peer gets no request, which a node of release 0.2.0 would take for the response to its search', () => {
  const clocks = new SimulatedClocks({ n: 5, quorum: 4 })
  for (const signer of [4, 5]) clocks.signer(0).recordStep({ type: 'connected', now: 0, signer })
  assert.is(clocks.sent, 1)
})

test.run()
