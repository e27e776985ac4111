/** An outdated caller's operation cannot read a table that has changed from euros to cents. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { anyKey, defineApp, fail, table } from '../../src/app.js'
import { nonceSuffixOf } from '../../src/lib/app/machine/caller-versions.js'
import { storedKey } from '../../src/lib/app/machine/keys.js'
import { outcomeFor } from '../../src/lib/app/machine/payloads.js'
import { utf8 } from '../../src/lib/base/bytes.js'

type Limit = { id: string; card: string; amount: number }

const limits = table('limit', ({ id }: Limit) => ['public', id]).migrate(2, (old) => ({
  ...old,
  amount: 100 * old.amount,
}))
const limitsByCard = limits.index('card', ['card', 'amount'], ({ card }) => [['public', card]])
const notes = table('note', ({ id }: { id: string }) => ['public', id])
const operation = (run: () => unknown) => anyKey((input) => input, run)
const operations = {
  compare: operation(() => 5000 <= Number(limits.get('public', 'ann')?.amount)),
  find: operation(() => limitsByCard.find('limit.card', 'public', 'visa')?.amount),
  refuse: operation(() => limits.get('public', 'ann') && fail('OVER_LIMIT', 'the order exceeds the limit')),
  swallow: operation(() => {
    try {
      return limits.get('public', 'ann')
    } catch {
      return 'no limit'
    }
  }),
  note: operation(() => notes.get('public', 'ann') ?? 'no note'),
}
const app = defineApp({ dataVersion: 2, tables: [], operations })
const STORED = new Map<string, object>([
  [storedKey('limit', ['public', 'ann']), { id: 'ann', card: 'visa', amount: 10_000 }],
  [storedKey('limit.card', ['public', 'visa']), { amount: 10_000 }],
])

/** Returns the result, or the code of the failure. */
function runAs(version: number, op: keyof typeof operations, hasFixedKeys = false): unknown {
  const transaction = {
    client: { toHex: () => '00'.repeat(32) },
    payload: utf8(JSON.stringify({ op })),
    nonce: Uint8Array.of(...new Uint8Array(16), ...nonceSuffixOf({ versions: [version, version], hasFixedKeys })),
  }
  const state = { get: (key: string) => STORED.get(key) }
  const outcome = outcomeFor(app.apply(transaction as never, state as never, { timeMs: 0 } as never), undefined)
  return outcome.ok ? outcome.result : outcome.code
}

test('an outdated operation reads neither a migrated table nor its index, whatever it would do next', () => {
  for (const op of ['compare', 'find', 'refuse', 'swallow'] as const)
    for (const hasFixedKeys of [false, true]) assert.is(runAs(1, op, hasFixedKeys), 'VERSION_MISMATCH', op)
})

test('it reads other tables, and an updated caller reads any', () => {
  assert.is(runAs(1, 'note'), 'no note')
  assert.equal([runAs(2, 'compare'), runAs(2, 'find'), runAs(2, 'refuse')], [true, 10_000, 'OVER_LIMIT'])
})

test.run()
