// runs in CI
/** The defences against false logs do not hurt a node whose link is slow (SYNC-21, 23, 27, 28). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import type { MessageOf } from '../../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import { THRESHOLDS } from '../../../../src/lib/protocol/model/thresholds.js'
import { Alone, batchOn, chained, EVERYONE } from '../../following/lone-learner.js'

const STEP_MS = 50
const ARCHIVE = 0
const haves = chained(...Array.from({ length: 250 }, () => batchOn('k')))
const byId = new Map(haves.map((have) => [have.batch.id, have]))
const ids = [...byId.keys()]
const original = { limits: { ...LIMITS }, thresholds: { ...THRESHOLDS } }

// A window has 16 batches, and that many in each second are a useful rate.
test.before.each(() => void Object.assign(THRESHOLDS, { batchesInFlight: 16 }))
test.after.each(() => {
  Object.assign(LIMITS, original.limits)
  Object.assign(THRESHOLDS, original.thresholds)
})

interface Link {
  /** How many batches the link carries in each second, from all signers together. */
  perSecond: (second: number) => number
  /** Whether all signers but the archive node have pruned the log. */
  isPruned?: boolean
  /** Whether a signer sends a requested batch at this time. */
  sends?: (signer: number, ms: number) => boolean
}

/** Lets a peer catch up over a link that the signers share evenly. Signer 0 lists its log first. */
function catchUp({ perSecond, isPruned = false, sends = () => true }: Link) {
  const alone = new Alone()
  const queues = EVERYONE.map((): MessageOf<'have'>[] => [])
  const { logs } = alone.learner.journal
  let [ms, room, turn, requested, executedAt, longestPauseMs] = [0, 0, 0, 0, 0, 0]
  for (; logs.count < ids.length && ms < 300_000; ms += STEP_MS) {
    const [syncs, fetches, before] = [alone.sent('sync'), alone.sent('fetch'), logs.count]
    alone.forgetSent()
    for (const { to, message } of syncs) {
      const { from } = message
      const pruned = isPruned && to !== ARCHIVE ? ids.length : 0
      const listed = pruned > 0 ? ids.slice(-1) : ids.slice(from, from + LIMITS.idsPerPage)
      alone.tell(to, { type: 'page', from, ids: listed, executed: ids.length, pruned })
    }
    for (const { to, message } of fetches) {
      queues[to]?.push(...message.ids.map((id) => present(byId.get(id), 'a batch')))
      requested += message.ids.length
    }
    room = (room % 1) + (perSecond(ms / 1000) * STEP_MS) / 1000
    for (let idle = 0; room >= 1 && idle < queues.length; idle++) {
      const signer = turn++ % queues.length
      const have = sends(signer, ms) && queues[signer]?.shift()
      if (!have) continue
      alone.tell(signer, have)
      room--
      idle = -1
    }
    alone.pass(STEP_MS)
    longestPauseMs = Math.max(longestPauseMs, ms - executedAt)
    if (logs.count > before) executedAt = ms
  }
  assert.is(logs.count, ids.length)
  return { tookMs: ms, copies: requested / ids.length, longestPauseMs }
}

test('a peer does not fetch every batch twice over a link that is slower than the useful rate', () => {
  const { copies } = catchUp({ perSecond: () => 12 })
  assert.ok(copies < 1.3, `${copies} copies`)
})

test('nor over a faster link, after one pause of the source', () => {
  const { copies } = catchUp({ perSecond: () => 40, sends: (signer, ms) => signer !== 0 || ms > 500 })
  assert.ok(copies < 1.3, `${copies} copies`)
})

test('a link that was slow once does not let a slow source set the pace for long', () => {
  const perSecond = (second: number) => (second < 1 ? 4 : 200)
  const { tookMs } = catchUp({ perSecond, sends: (signer, ms) => signer !== 0 || ms % 500 === 0 })
  assert.ok(tookMs < 40_000, `${tookMs} ms`)
})

// Only the batches that are requested again at the end of a turn may cause a pause (SYNC-28).
test('a peer reads the only unpruned log without a long pause', () => {
  Object.assign(LIMITS, { idsPerPage: 16 })
  const { longestPauseMs } = catchUp({ perSecond: () => 10, isPruned: true })
  assert.ok(longestPauseMs < 4000, `${longestPauseMs} ms`)
})

test.run()
