/** A node says how old each suspicion is and how often it has recurred, and one signer cannot fill its list. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Suspicions } from '../../../src/lib/node/process/suspected-signers.js'

function watched() {
  const time = { now: 0 }
  const suspicions = new Suspicions(() => time.now)
  const observe = (afterMs: number, signer = 1, reason = 'late in 1b') => {
    time.now += afterMs
    suspicions.add({ signer, kind: 'late', code: 'late-vote', reason, batchId: null })
  }
  return { time, suspicions, observe }
}

test('an unbroken fault is one episode, a quiet minute begins another, and a quiet hour ends the count', () => {
  const { time, suspicions, observe } = watched()
  const listed = () => suspicions.list().map(({ code, episodes, ageMs }) => [code, episodes, ageMs])
  for (let i = 0; i < 100; i++) observe(30_000)
  time.now += 5000
  assert.equal(listed(), [['late-vote', 1, 5000]])
  observe(120_000)
  observe(3_000_000)
  assert.equal(listed(), [['late-vote', 3, 0]])
  observe(4_000_000)
  assert.equal(listed(), [['late-vote', 1, 0]])
})

test('the many reasons against one signer neither displace nor keep out those against others', () => {
  const { suspicions, observe } = watched()
  observe(1, 0)
  for (let i = 0; i < 1500; i++) observe(1, 1, `reason ${i}`)
  observe(1, 2)
  const signers = suspicions.list().map(({ signer }) => signer)
  assert.equal([signers.length, [...new Set(signers)]], [1000, [0, 1, 2]])
})

test.run()
