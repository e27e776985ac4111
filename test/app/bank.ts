/** An application with events and ranges. Version 2 converts the events, and removes an index. */
import * as z from 'zod/mini'
import { type Account, anyKey, defineApp, eventLog, fail, type Scope, signedIn, timer } from '../../src/app.js'
import { payments } from './bank-tables.js'

declare const VERSION: number

type Payout = { to: Scope; ref: string; details?: unknown }

const payouts = eventLog('payout', (payout: Payout) => payout.to)
if (VERSION === 2) payouts.migrate(2, (old) => ({ ...old, details: 'converted' }))

const withDays = () => payments.index('byDay', ['account', 'ref', 'day'], (row) => [[row.account, row.day, row.ref]])
const indexed = (VERSION === 1 ? withDays() : payments) as ReturnType<typeof withDays>

const later = timer('later', (_, ref: string) => payouts.append({ to: 'bank/alfa', ref }))
const tidy = timer('tidy', (_, number: number) => payouts.deleteThrough('bank/alfa', number))
const given = <Input extends object>() => z.custom<Input>()

const app = defineApp({
  dataVersion: VERSION,
  tables: [indexed, payouts],
  operations: {
    /** Returns how often it has been executed with this `ref`. */
    pay: signedIn(z.strictObject({ ref: z.string().check(z.maxLength(20)), day: z.int() }), ({ account }, input) => {
      if (input.day < 0) fail('CLOSED', 'the day is over', 'day')
      const count = (payments.get(account, input.ref)?.count ?? 0) + 1
      payments.put({ ...input, account, count })
      return count
    }),
    revoke: anyKey(given<{ account: Account; ref: string }>(), (_, { account, ref }) => payments.delete(account, ref)),
    /** Appends the events, and deletes through each number among them. */
    change: anyKey(given<{ steps: (Payout | number)[] }>(), (_, { steps }) =>
      steps.map((step) => (typeof step === 'number' ? payouts.deleteThrough('bank/alfa', step) : payouts.append(step))),
    ),
    consume: anyKey(given<{ number: number }>(), (_, { number }) => payouts.consume('bank/alfa', number)),
    appendCarelessly: anyKey(given(), () => {
      const event: Payout = { to: 'bank/alfa', ref: 'a' }
      for (const details of [Number.NaN, 1, Number.NaN, 2])
        try {
          payouts.append(Object.assign(event, { details }))
        } catch {
          // An event that cannot be stored must leave no gap.
        }
    }),
    later: anyKey(given<{ ref: string }>(), ({ timeMs }, { ref }) => later.set(timeMs + 1000, ref)),
    tidy: anyKey(given<{ number: number }>(), ({ timeMs }, { number }) => tidy.set(timeMs + 1000, number)),
    initial: anyKey(given<{ name: string }>(), (_, { name }) => name[0]),
    clock: anyKey(given(), () => ({ date: new Date(), timeMs: 5 })),
  },
})

export type Bank = typeof app
export const { apply, onTimer, keysOf, query, migrate, dataVersion } = app
