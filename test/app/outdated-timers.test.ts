// runs in CI
/** An outdated caller cannot reach a migrated table through the arguments of a timer. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { anyKey, defineApp, eventLog, table, timer } from '../../src/app.js'
import { nonceSuffixOf } from '../../src/lib/app/machine/caller-versions.js'
import { outcomeFor } from '../../src/lib/app/machine/payloads.js'
import { utf8 } from '../../src/lib/base/bytes.js'

type Claim = { id: string; amount: number }

const inCents = (old: Claim): Claim => ({ ...old, amount: 100 * old.amount })
const claims = table('claim', ({ id }: Claim) => ['public', id]).migrate(2, inCents)
const paid = eventLog('paid', (_: Claim) => 'public').migrate(2, inCents)
const notes = table('note', ({ id }: { id: string }) => ['public', id])
const timers = {
  claim: timer('claim', (_, id: string, amount: number) => claims.put({ id, amount })),
  pay: timer('pay', (_, id: string, amount: number) => paid.append({ id, amount })),
  // The trial cannot see the row, and so never gets to the write.
  raise: timer('raise', (_, id: string, amount: number) => {
    const claim = claims.get('public', id)
    if (claim) claims.put({ id, amount: claim.amount + amount })
  }),
  note: timer('note', (_, id: string, _amount: number) => notes.put({ id })),
  kept: timer('kept', (_, id: string, _days: number) => notes.put({ id })).migrate(2),
  converted: timer('converted', (_, id: string, _amount: number) => notes.put({ id })).migrate(2, (id, euros) => [
    id,
    100 * euros,
  ]),
}
const schedule = anyKey(
  (input) => input as { kind: keyof typeof timers },
  (_, { kind }) => timers[kind].set(1000, 'rent', 600),
)
const cancel = anyKey(
  (input) => input as { kind: keyof typeof timers },
  (_, { kind }) => timers[kind].cancel('rent', 600),
)
const app = defineApp({ dataVersion: 2, tables: [], operations: { schedule, cancel } })

/** Returns the code of the failure, or else the timers that were set. */
function scheduleAs(version: number, kind: string, op = 'schedule'): string {
  const names: string[] = []
  const state = { get() {}, set() {}, deleteTimer() {}, setTimer: (name: string) => names.push(name) }
  const transaction = {
    client: { toHex: () => '00'.repeat(32) },
    payload: utf8(JSON.stringify({ op, kind })),
    nonce: Uint8Array.of(
      ...new Uint8Array(16),
      ...nonceSuffixOf({ versions: [version, version], hasFixedKeys: false }),
    ),
  }
  const receipt = app.apply(transaction as never, state as never, { timeMs: 0 } as never)
  const outcome = outcomeFor(receipt, undefined)
  return outcome.ok ? names.map((name) => name.split(':')[0]).join() : outcome.code
}

test('an outdated operation cannot set a timer that uses a migrated table or log', () => {
  for (const kind of ['claim', 'pay', 'raise']) assert.is(scheduleAs(1, kind), 'VERSION_MISMATCH', kind)
})

test('it can neither set nor cancel a timer whose arguments were converted', () => {
  for (const op of ['schedule', 'cancel']) assert.is(scheduleAs(1, 'converted', op), 'VERSION_MISMATCH', op)
  assert.equal([scheduleAs(1, 'kept'), scheduleAs(1, 'kept', 'cancel')], ['kept', ''])
})

test('it can set a timer on another table, and a current operation can set any', () => {
  assert.is(scheduleAs(1, 'note'), 'note')
  for (const kind of Object.keys(timers)) assert.is(scheduleAs(2, kind), kind)
})

test.run()
