/** A signer of a wide process reuses its summaries of the log, but only while they are true. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { LogSummaries } from '../../../../src/lib/protocol/core/guard/log-summaries.js'
import type { Journal } from '../../../../src/lib/protocol/core/journal/journal.js'
import { ExecutedWatermark } from '../../../../src/lib/protocol/model/executed-batches-watermark.js'

/** The journal of a signer that has executed the first `logs.count` batches of signer 0, whose ids are their numbers. */
function summariesOf(logs: { count: number }): LogSummaries {
  const journal = {
    manifest: { epoch: 0, n: 2 },
    logs: Object.assign(logs, { positionOf: Number }),
    sequenceGaps: () => [],
    unexecutedBatches: () => [],
    nextSequence: (initiator: number) => (initiator === 0 ? logs.count : 0),
    executedOutside: ({ size }: ExecutedWatermark) => [...Array(logs.count).keys()].slice(size).map(String),
  } as unknown as Journal
  return new LogSummaries({ journal, slowdown: 2 })
}

test('the request is the same object until another batch is executed', () => {
  const logs = { count: 1 }
  const summaries = summariesOf(logs)
  assert.is(summaries.request(), summaries.request())
  logs.count = 2
  assert.equal(summaries.request()?.reached.bounds, [[2], [0]])
})

test('no signer gets a result that was computed for another one', () => {
  const summaries = summariesOf({ count: 3 })
  const [one, two] = [new ExecutedWatermark(0, [[1]]), new ExecutedWatermark(0, [[2]])]
  assert.equal(summaries.executedOutside(one, 3), ['1', '2'])
  assert.equal(summaries.executedOutside(two, 3), ['2'])
  assert.equal(summaries.executedOutside(two, 2), [])
  assert.is(summaries.response(one, 'a'), summaries.response(one, 'a'))
  assert.is(summaries.response(one, 'b').whole?.digest, 'b')
  assert.is(summaries.response(two, 'b').whole?.reached, two)
})

test.run()
