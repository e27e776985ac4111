/** A search is complete or fails, although each of its pages covers only a part of the history. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { MusigError } from '../../src/lib/base/errors.js'
import { collectPages } from '../../src/lib/client/reading/collect-pages.js'
import type { TransactionResult } from '../../src/lib/protocol/contract/transactions.js'

const PAGES = [['a'], [], ['b', 'c'], ['d']]

async function search(wanted: number, timeoutMs = 600_000): Promise<string> {
  const found = await collectPages({ limit: wanted, timeoutMs, before: '0' }, async ({ limit, before }) => ({
    transactions: (PAGES[Number(before)] ?? []).slice(0, limit).map((txId) => ({ txId }) as TransactionResult),
    next: Number(before) + 1 < PAGES.length ? `${Number(before) + 1}` : null,
  }))
  return found.map(({ txId }) => txId).join('')
}

test('a search passes empty pages, and stops at its limit or at the end', async () => {
  assert.equal([await search(2), await search(20)], ['ab', 'abcd'])
})

test('a search that runs out of time fails', async () => {
  assert.is(await search(20, 0).catch(({ code }: MusigError) => code), 'TIMED_OUT')
})

test.run()
