/** Simultaneous submissions share a step of the core, and each gets its own reply. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { submitTogether } from '../../../src/lib/node/api/writes/submit-together.js'
import type { Reply } from '../../../src/lib/node/replica/driver.js'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'

test('only single transactions share a step, and none is overtaken', async () => {
  const steps: unknown[] = []
  const submit = submitTogether(async (transactions) => {
    steps.push(transactions.map(({ deps }) => deps[0]).join(''))
    return transactions.map(({ deps }) => ({ txId: deps[0], status: 'known' }) as Reply)
  })
  const send = async (names: string, isSentToAll?: boolean) => {
    const transactions = [...names].map((name) => ({ deps: [name] }) as unknown as Transaction)
    return (await submit(transactions, isSentToAll)).map(({ txId }) => txId).join('')
  }
  const replies = [send('a'), send('b'), send('cd'), send('e'), send('f', true), send('g')]
  assert.equal(await Promise.all(replies), ['a', 'b', 'cd', 'e', 'f', 'g'])
  assert.equal([await send('h'), steps], ['h', ['ab', 'cd', 'e', 'f', 'g', 'h']])
})

test.run()
