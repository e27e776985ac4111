/**
 * Linearizable reads with Byzantine signers: a majority must report the same value, further signers
 * are queried if some are unresponsive or Byzantine, and the value may change during the read.
 */
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError } from '../../src/lib/base/errors.js'
import { unreachableError } from '../../src/lib/client/connections/retry-policy.js'
import { ConnectionFailed } from '../../src/lib/client/platform/http-response.js'
import { readMajorityValue } from '../../src/lib/client/reading/majority-read.js'

const gone = () => Promise.reject(new MusigError('UNREACHABLE', 'gone'))

test('only as many signers are queried as must agree', async () => {
  const asked: number[] = []
  const value = await readMajorityValue([0, 1, 2, 3], async (place) => asked.push(place) && { balance: 5 }, 1000)
  assert.equal(value, { balance: 5 })
  assert.equal(asked, [0, 1, 2])
})

test('no further signer is queried because all are slow, but one is if a signer lags behind', async () => {
  for (const [frozen, expected] of [
    [undefined, [0, 1, 2]],
    [1, [0, 1, 2, 3]],
  ] as const) {
    const [asked, busy] = [[] as number[], sleep(150)]
    const readFrom = (place: number) => asked.push(place) && (place === frozen ? new Promise(() => {}) : busy)
    await readMajorityValue([0, 1, 2, 3], async (place) => readFrom(place), 3_600_000)
    assert.equal(asked, expected)
  }
})

test('if a minority reports the same false value or is down, the other signers decide', async () => {
  assert.is(await readMajorityValue([0, 1, 2, 3, 4], async (place) => (place < 2 ? 'old' : 'new'), 1000), 'new')
  assert.is(
    await readMajorityValue([0, 1, 2, 3, 4], (place) => (place < 2 ? gone() : Promise.resolve('new')), 1000),
    'new',
  )
  assert.is(await readMajorityValue([0, 1, 2], async (place) => (place === 0 ? 'there' : undefined), 1000), undefined)
})

/**
 * Returns the order of the result's fields. Each signer answers with its own order, after the one
 * before it. If it has several, separated by spaces, each read gets the next one.
 */
async function agreedOrder(orders: readonly string[], timeoutMs = 60_000, isDeterministic = false): Promise<string> {
  const replies = orders.map((all) => all.split(' '))
  const readFrom = async (place: number) => {
    // Timers of different lengths can fire out of order after the process has been held up.
    for (let turn = 0; turn <= place; turn++) await nextTurn()
    const left = replies[place] ?? []
    const order = (left.length > 1 ? left.shift() : left[0]) ?? ''
    if (order === 'silent') return new Promise<never>(() => {})
    return order === 'down' ? gone() : { ranking: Object.fromEntries([...order].map((name) => [name, 1])) }
  }
  const byzantine = Math.ceil(orders.length / 2) - 1
  const { ranking } = await readMajorityValue([...orders.keys()], readFrom, timeoutMs, { byzantine, isDeterministic })
  return Object.keys(ranking).join('')
}

test('Byzantine signers can neither choose the order of the fields nor have them sorted', async () => {
  for (const liar of [0, 1, 2, 3])
    for (const others of [Array(3).fill('bca'), ['down', 'bca', 'bca']])
      assert.is(await agreedOrder(others.toSpliced(liar, 0, 'acb')), 'bca')
  assert.is(await agreedOrder(['bca', 'acb', 'acb', 'bca', 'bca']), 'bca')
  assert.is(await agreedOrder(['bca', 'acb', 'cab', 'bca', 'bca']), 'bca')
})

test('the fields of a deterministic state machine are never sorted, although their order changes', async () => {
  assert.is(await agreedOrder(['bca', 'acb', 'down'], 50, true).catch(({ code }) => code), 'TIMED_OUT')
  assert.is(await agreedOrder(['bca cab', 'cab', 'down'], 60_000, true), 'cab')
  assert.is(await agreedOrder(['bca cab', 'cab', 'acb', 'down'], 60_000, true), 'cab')
})

test('a read ends although honest signers differ in the order of the fields', async () => {
  assert.is(await agreedOrder(['bca', 'acb', 'cab', 'cba']), 'abc')
  assert.is(await agreedOrder(['bca', 'acb', 'acb', 'bca']), 'acb')
  assert.is(await agreedOrder(['bca', 'bca', 'acb', 'acb', 'cab']), 'abc')
  assert.is(await agreedOrder(['bca', 'acb', 'down']), 'abc')
  assert.is(await agreedOrder(['bca', 'acb', 'silent'], 2_000), 'abc')
})

test('a signer that is down does not hide a refusal, whichever fails first', async () => {
  const refuse = () => Promise.reject(new MusigError('BAD_INPUT', 'may not read'))
  for (const replies of [
    [refuse, gone],
    [gone, refuse],
  ]) {
    const read = readMajorityValue([0, 1, 2, 3], (place) => replies[place]?.() ?? sleep(10).then(refuse), 60_000)
    assert.is(await read.catch(({ code }) => code), 'BAD_INPUT')
  }
})

test('one false refusal does not hide an outage, whichever comes first', async () => {
  const refuse = () => Promise.reject(new MusigError('BAD_INPUT', 'forged'))
  for (const liar of [0, 1, 3]) {
    const read = readMajorityValue([0, 1, 2, 3], (place) => (place === liar ? refuse() : gone()), 60_000)
    assert.is(await read.catch(({ code }) => code), 'UNREACHABLE')
  }
})

test('a read succeeds although the value changes during the read', async () => {
  const begun = performance.now()
  const value = await readMajorityValue(
    [0, 1, 2, 3],
    async (place) => {
      await sleep(place)
      return Math.floor((performance.now() - begun) / 10)
    },
    60_000,
  )
  assert.type(value, 'number')
})

test('the read fails if too few signers respond or too few agree', async () => {
  // A read that waited for this timeout would exceed the time limit of the test.
  await readMajorityValue([0, 1, 2, 3], (place) => (place < 2 ? gone() : Promise.resolve(1)), 3_600_000).then(
    () => assert.unreachable(),
    (error) => assert.is(error.code, 'UNREACHABLE'),
  )
  await readMajorityValue([0, 1, 2, 3], async (place) => place % 2, 100).then(
    () => assert.unreachable(),
    (error) => assert.match(error.message, /fewer than 3 of 4 signers returned the same value within 100 ms/),
  )
})

test('a signer is not asked again while the others are merely slow', async () => {
  const asked: number[] = []
  const readFrom = async (signer: number) => {
    asked.push(signer)
    if (signer > 0) await new Promise((resolve) => setTimeout(resolve, 30))
    return 'same'
  }
  assert.is(await readMajorityValue([0, 1], readFrom, 60_000), 'same')
  assert.equal(asked, [0, 1])
})

test('while one signer is down, a dropped connection to another does not fail the read', async () => {
  const asked = [0, 0, 0, 0]
  const readFrom = async (signer: number) => {
    const attempt = ++(asked[signer] as number)
    if (signer === 0 || (signer === 1 && attempt === 1))
      throw unreachableError(`signer ${signer}`, new ConnectionFailed('connection reset', true), false)
    return 'value'
  }
  const options = { needed: 3, pause: async () => {} }
  assert.is(await readMajorityValue([0, 1, 2, 3], readFrom, 600_000, options), 'value')
  assert.ok(Math.max(...asked) <= 3, `the signers were asked ${asked} times`)
})

test.run()
