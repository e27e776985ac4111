/** A peer that waits for confirmations enters an epoch before an earlier batch is confirmed. */
import { mock } from 'node:test'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { NodeContext } from '../../../src/lib/protocol/core/node-context.js'
import { type ConfirmationEvents, Confirmations } from '../../../src/lib/protocol/following/log-confirmation.js'
import { Alone, batchOn, chained } from './lone-learner.js'

test.after(() => mock.restoreAll())

test('a waiting batch does not count as delivered after the log before it was garbage-collected', () => {
  const alone = new Alone()
  alone.tell(0, ...chained(batchOn('k'), batchOn('k')))
  const [, waiting] = alone.effects.flatMap((effect) => (effect.type === 'execute' ? effect.executed : []))
  assert.ok(waiting)
  const { journal } = alone.learner
  const inNewEpoch = () => new Confirmations({ journal } as NodeContext, 2, {} as ConfirmationEvents)
  const [previous, next] = [inNewEpoch(), inNewEpoch()]
  previous.onBatchOrdered(waiting)
  mock.method(journal.logs.acrossRestarts, 'isDiscarded', (height: number) => height <= 1)
  next.takeOver(previous)
  assert.is(next.heightOf('k'), 1)
})

test.run()
