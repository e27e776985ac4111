/** Simultaneous submissions share a step of the core, and each gets its own reply. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { submitTogether } from '../../../src/lib/node/api/writes/submit-together.js'
import type { Reply } from '../../../src/lib/node/replica/driver.js'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'

test('only single transactions with similar time limits share a step', async () => {
  const steps: unknown[] = []
  const submit = submitTogether(async (transactions) => {
    steps.push(transactions.map(({ deps }) => deps[0]).join(''))
    return transactions.map(({ deps }) => ({ txId: deps[0], status: 'known' }) as Reply)
  })
  const send = async (names: string, limitMs?: number, isSentToAll?: boolean) => {
    const transactions = [...names].map((name) => ({ deps: [name] }) as unknown as Transaction)
    return (await submit(transactions, limitMs, isSentToAll)).map(({ txId }) => txId).join('')
  }
  const replies = [send('a', 1000), send('b', 100), send('cd', 1000), send('e'), send('f', 1000, true), send('g', 990)]
  assert.equal(await Promise.all(replies), ['a', 'b', 'cd', 'e', 'f', 'g'])
  assert.equal([await send('h', 1000), steps], ['h', ['b', 'cd', 'e', 'f', 'ag', 'h']])
})

test.run()
