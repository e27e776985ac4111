/** Tests how a signer sends a log that is longer than one page. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { NodeContext } from '../../../../src/lib/protocol/core/node-context.js'
import { LogPages, MAX_PAGES_PER_RESPONSE } from '../../../../src/lib/protocol/core/sync/serve-log-pages.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import { manifest } from '../../following/lone-learner.js'
import { FAKE } from '../small-cluster.js'

const { catchUpWaitMs, hopTimeoutMs } = manifest.timing
const ids = Array.from({ length: 6 * LIMITS.idsPerPage + 10 }, (_, i) => i.toString(16).padStart(64, '0'))
const PAGE = LIMITS.idsPerPage

/**
 * Creates a signer with this log. `ask` returns the start positions of the pages that the signer
 * sends for a request.
 */
function answering(): { ctx: NodeContext; ask: (from: number) => number[] } {
  const ctx = new NodeContext({ manifest, crypto: FAKE })
  for (const id of ids) ctx.journal.logs.append(id, [])
  const pages = new LogPages(ctx)
  const ask = (from: number) => {
    pages.send(1, from)
    return ctx.takeEffects().flatMap((effect) => {
      if (effect.type !== 'send' || effect.message.type !== 'page') return []
      assert.equal(effect.message.ids, ids.slice(effect.message.from, effect.message.from + PAGE))
      return effect.message.from
    })
  }
  return { ctx, ask }
}

test('a request is answered with several pages, and the next request with the pages that follow', () => {
  const { ask } = answering()
  assert.is(MAX_PAGES_PER_RESPONSE, 4)
  assert.equal(ask(0), [0, PAGE, 2 * PAGE, 3 * PAGE])
  assert.equal(ask(PAGE), [4 * PAGE, 5 * PAGE, 6 * PAGE])
  assert.equal(ask(2 * PAGE), [])
})

test('pages that may be lost are sent again', () => {
  const { ctx, ask } = answering()
  ask(0)
  ctx.now += catchUpWaitMs
  assert.equal(ask(PAGE).length, 3, 'they are on their way')
  assert.equal(ask(0), [0, PAGE, 2 * PAGE, 3 * PAGE], 'the first of them did not come')
  ctx.now += hopTimeoutMs
  assert.equal(ask(PAGE), [PAGE, 2 * PAGE, 3 * PAGE, 4 * PAGE])
})

test('a request that starts in the middle of a page is answered from that position', () => {
  const { ask } = answering()
  ask(0)
  assert.equal(ask(PAGE + 5), [PAGE + 5, 2 * PAGE + 5, 3 * PAGE + 5, 4 * PAGE + 5])
})

test.run()
