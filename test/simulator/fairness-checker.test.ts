// runs in CI
/**
 * The fairness guarantee between batches (protocol/fairness.md): the core's ordering satisfies it,
 * also when arrival orders form a cycle, and the checker reports every order that does not.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../src/lib/base/prng.js'
import { deriveOrder } from '../../src/lib/inspect/public/derive-order-from-votes.js'
import { fairnessViolations } from '../../src/lib/simulator/fairness-checker.js'
import { quorumsOf } from '../../src/lib/simulator/reference-ordering.js'

/** An arrival order, with one letter for each batch. All batches conflict. */
type Letters = string

/** The order that the core derives when every signer votes its arrival order. */
function orderOf(arrivals: readonly Letters[]): Letters {
  const batches = Object.fromEntries([...(arrivals[0] ?? '')].map((id) => [id, ['k']]))
  return deriveOrder({ n: arrivals.length, batches, arrivals: arrivals.map((order) => [...order]) }).order.join('')
}

function violations(arrivals: readonly Letters[], executed: Letters, byzantine: number[] = []): string[] {
  const history = {
    signers: arrivals.map((order, signer) => ({ signer, arrivals: [...order] })),
    batches: new Map([...executed].map((id) => [id, { epoch: 0, keys: ['k'], initiator: 0, transactions: [] }])),
    byzantineSigners: new Set(byzantine),
    signersWithStateLoss: new Set<number>(),
  }
  return fairnessViolations(history, [...executed], () => quorumsOf(arrivals.length, { a: 1, b: 2 }))
}

const rotated = (order: Letters, by: number): Letters => order.slice(by) + order.slice(0, by)
const times = (count: number, order: Letters): Letters[] => Array.from({ length: count }, () => order)

/** The example of protocol/fairness.md. All seven signers received E before A. */
const CYCLE = [1, 2, 2, 3, 3, 4, 4].map((by) => rotated('ABCDE', by))

test('inside a cycle, a batch that every signer received first can be executed last', () => {
  assert.ok(CYCLE.every((order) => order.indexOf('E') < order.indexOf('A')))
  assert.is(orderOf(CYCLE), 'ABCDE')
  assert.equal(violations(CYCLE, 'ABCDE'), [])
})

test('a cycle excuses a reversed pair only if the rest of the cycle is executed between the two', () => {
  assert.match(violations(CYCLE, 'AEBCD').join('\n'), /batch A was executed before E, although at most 0 signers/)
  assert.match(violations(CYCLE, 'ACBDE').join('\n'), /batch C was executed before B, although at most 2 signers/)
})

test('each link of a chain needs the support of q − c signers', () => {
  // q − c = 4. One signer supports "A before C", four "A before B", and four "B before C".
  const strong = ['ABC', ...times(3, 'CAB'), ...times(3, 'BCA')]
  assert.equal(violations(strong, 'ABC'), [])
  const weak = ['ABC', ...times(2, 'CAB'), ...times(4, 'BCA')]
  assert.match(violations(weak, 'ABC').join('\n'), /batch A was executed before C/)
})

test('without a cycle, a batch goes first unless more than c signers received it second', () => {
  // c = 2.
  assert.is(violations([...times(2, 'AB'), ...times(5, 'BA')], 'AB').length, 1)
  assert.equal(violations([...times(3, 'AB'), ...times(4, 'BA')], 'AB'), [])
})

test('a Byzantine signer counts as supporting either order', () => {
  assert.is(violations(['AB', ...times(6, 'BA')], 'AB', [6]).length, 1)
  assert.equal(violations([...times(2, 'AB'), ...times(5, 'BA')], 'AB', [6]), [])
})

test('a reversed pair is found however far apart the two batches were executed', () => {
  const between = 'BCDEFGHIJKLMNOPQRSTUVWXY'
  const found = violations(times(7, `ZA${between}`), `A${between}Z`)
  assert.match(found.join('\n'), /batch A was executed before Z/)
})

test('the core’s order is fair for random arrival orders, with and without cycles', () => {
  const random = new SeededRandom('fairness')
  const shuffled = (order: Letters): Letters =>
    [...order]
      .map((id) => ({ id, rank: random.fraction() }))
      .sort((a, b) => a.rank - b.rank)
      .map(({ id }) => id)
      .join('')
  let reversedUnanimously = 0
  for (let run = 0; run < 400; run++) {
    const n = random.pick([5, 7, 10, 13])
    const circle = shuffled('ABCDEFGH')
    const byzantine = Array.from(
      { length: random.upTo(quorumsOf(n, { a: 1, b: 2 }).byzantineCount) },
      (_, signer) => signer,
    )
    // Rotations of one order make long cycles. A Byzantine signer votes an arbitrary order.
    const arrivals = Array.from({ length: n }, (_, signer) =>
      byzantine.includes(signer) || run % 4 === 0 ? shuffled(circle) : rotated(circle, random.upTo(7)),
    )
    const order = orderOf(arrivals)
    assert.equal(violations(arrivals, order, byzantine), [], `run ${run}: ${arrivals.join(' ')} gave ${order}`)
    const [first = '', last = ''] = [order[0], order.at(-1)]
    if (arrivals.every((arrived) => arrived.indexOf(last) < arrived.indexOf(first))) reversedUnanimously++
  }
  assert.ok(reversedUnanimously > 0, 'some runs contain a cycle that reverses a unanimous pair')
})

test.run()
