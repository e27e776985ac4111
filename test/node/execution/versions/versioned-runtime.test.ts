// runs in CI
/** Tests the rules of protocol/upgrades.md, *Execution*, with a model of a keyed runtime. */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../../src/lib/base/prng.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import { OWN_WORK } from '../../../../src/lib/system/caller.js'
import { freshSeed } from '../../../fresh-seed.js'
import { batch, type Entry, expectedResults, renew, repair, tx, upgrade, type Version } from './history.js'
import { ModelDisk } from './model-disk.js'
import { checkSameResults } from './same-results.js'
import { TestNode } from './test-node.js'

const v = (number: number, more?: Partial<Version>): Version => ({ number, isKeyed: true, fixes: number, ...more })

const { transactionsPerRepair } = LIMITS
test.after.each(() => void Object.assign(LIMITS, { transactionsPerRepair }))

async function nodeWith(...entries: Entry[]) {
  const disk = new ModelDisk(new SeededRandom(1), false)
  const node = await new TestNode(disk, v(0)).restart()
  const add = async (...more: Entry[]) => {
    for (const entry of more) {
      node.add(entry)
      await node.settle()
    }
  }
  await add(...entries)
  const versionsOf = (...txs: { id: string }[]) =>
    txs.map(({ id }) => (node.receipts.get(id) as { result: number[] } | undefined)?.result[0])
  const assertComplete = () => node.assertResults(expectedResults(v(0), node.journal))
  return { disk, node, add, versionsOf, assertComplete }
}

test('nodes with any order, lag and restarts reach the prescribed results', async () => {
  for (let i = 0; i < 40; i++)
    await checkSameResults(freshSeed() + i, {
      newDisk: (r) => new ModelDisk(r),
      isKeyed: true,
      epochs: 6,
      followers: 3,
    })
})

test('a repair that is ordered during a replay does not undo a stored repair', () =>
  checkSameResults(344000145, { newDisk: (r) => new ModelDisk(r), isKeyed: true, epochs: 8, followers: 3 }))

test('a repair runs the fatal transaction and its dependents on the new file, across a renewal', async () => {
  const [fatal, dependent, indirect, unrelated, later] = [tx('a', 1), tx('ab'), tx('b'), tx('c'), tx('c')]
  const { node, add, versionsOf, assertComplete } = await nodeWith(
    batch(fatal, dependent),
    renew(),
    batch(indirect, unrelated),
  )
  assert.equal(node.fatal, [fatal.id])
  assert.equal(versionsOf(fatal, dependent, indirect, unrelated), [undefined, undefined, undefined, 0])
  await add(repair(v(1), fatal), batch(later))
  assert.equal(versionsOf(fatal, dependent, indirect, unrelated, later), [1, 1, 1, 0, 1])
  await assertComplete()
})

test('a transaction is not named as fatal while a repair has taken it on, and again if that fails', async () => {
  const fatal = tx('a', 2)
  const { node, add, versionsOf } = await nodeWith(batch(fatal))
  node.add(repair(v(1), fatal))
  assert.equal(node.queue.halt, { fatal: [], blocked: 'a repair is taking effect' })
  await node.settle()
  assert.equal(node.fatal, [fatal.id])
  await add(repair(v(2), fatal))
  assert.equal(versionsOf(fatal), [2])
})

test('an upgrade behind a held transaction is void, and everything after it waits for the repair', async () => {
  const [fatal, after] = [tx('a', 1), tx('b')]
  const { disk, node, add, versionsOf, assertComplete } = await nodeWith(batch(fatal), upgrade(v(1)), batch(after))
  assert.equal([node.fatal, versionsOf(after)], [[fatal.id], [undefined]])
  assert.match(
    await node.runtime.query('b', undefined, OWN_WORK).then(String, (error) => error.forOperators),
    'an upgrade waits for the repair',
  )
  await add(repair(v(2), fatal))
  assert.equal([versionsOf(fatal, after), disk.migrations], [[2, 2], 0])
  await assertComplete()
})

test('after a failed migration, the file of the repair migrates, unless it is the old file', async () => {
  for (const fixed of [v(2), v(0)]) {
    const [broken, after] = [upgrade(v(1, { breaks: 'migrate' })), tx('a')]
    const { disk, node, add, versionsOf, assertComplete } = await nodeWith(batch(tx('a')), broken, batch(after))
    assert.equal(node.fatal, [broken.id])
    assert.is(node.queue.halt.fatal[0]?.detail, 'upgrade-failed')
    await add(repair(fixed, broken))
    assert.equal([versionsOf(after), disk.migrations], [[fixed.number], fixed.number / 2])
    await assertComplete()
  }
})

test('a repair whose file fails is fatal itself, and the transaction stays named after a restart', async () => {
  const fatal = tx('a', 1)
  const broken = repair(v(1, { breaks: 'load' }), fatal)
  const { node, add, versionsOf } = await nodeWith(batch(fatal), broken)
  assert.equal(node.fatal, [fatal.id, broken.id])
  await (await node.restart()).settle()
  assert.equal(node.fatal, [fatal.id, broken.id])
  await add(repair(v(2), fatal, broken))
  assert.equal([versionsOf(fatal), node.queue.lag], [[2], 0])
})

test('a node that has executed a listed transaction halts, and follows the others after a restart', async () => {
  const flaky = tx('a', 1)
  const { disk, node, add, versionsOf, assertComplete } = await nodeWith()
  disk.isLucky = true
  const step = repair(v(1), flaky)
  await add(batch(flaky), upgrade(v(2)), step)
  assert.equal([versionsOf(flaky), node.fatal, node.needsBase], [[0], [step.id], true])
  assert.match(
    node.queue.halt.fatal[0]?.reason ?? '',
    `lists the transaction ${flaky.id}, which this node has executed`,
  )
  node.receipts.clear()
  await node.restart()
  await assertComplete()
})

test('a repair that lists an executed transaction by mistake is cancelled by the next one', async () => {
  const [good, after] = [tx('a'), tx('a')]
  const mistake = repair(v(1), good)
  const { node, add, versionsOf, assertComplete } = await nodeWith(batch(good), mistake, batch(after))
  assert.equal(node.fatal, [mistake.id])
  await add(repair(v(2), mistake))
  await node.restart()
  await assertComplete()
  assert.equal(versionsOf(good, after), [0, 2])
})

test('a node that has followed a mistaken repair halts at the next one, and a restart undoes it', async () => {
  const [good, step] = [tx('a'), upgrade(v(1))]
  for (const [entry, listed] of [
    [batch(good), good],
    [step, step],
  ] as const) {
    const mistake = repair(v(2), listed)
    const { node, add, assertComplete } = await nodeWith(batch(tx('a')), entry, batch(tx('a')), mistake)
    node.receipts.clear()
    await (await node.restart()).settle()
    assert.is(node.queue.lag, 0)
    const correction = repair(v(3), mistake)
    await add(correction)
    assert.equal(node.fatal, [correction.id])
    node.receipts.clear()
    await node.restart()
    await assertComplete()
  }
})

test('a restart undoes the results of a void repair whose listed transaction the node does not know', async () => {
  const mistake = repair(v(1), tx('a'))
  const correction = repair(v(2), mistake)
  const { node, assertComplete } = await nodeWith(mistake, batch(tx('a')), correction)
  assert.equal(node.fatal, [correction.id])
  node.receipts.clear()
  await node.restart()
  await assertComplete()
})

const [held, executed] = [tx('a', 1), tx('b')]
const [fix, mistake] = [repair(v(1), held), repair(v(2), executed)]
const correction = repair(v(3), mistake)
for (const [what, stored, listed] of [
  ['transaction', [batch(held), batch(executed), batch(tx('a')), fix], executed],
  ['repair', [batch(held), batch(executed), fix, mistake], mistake],
  ['correction', [batch(executed), batch(tx('a')), mistake, correction], correction],
] as const)
  test(`a node halts if a repair that is ordered during its replay lists a stored ${what}`, async () => {
    const { disk, node, assertComplete } = await nodeWith()
    node.add(...stored)
    await (await node.restart()).settle()
    disk.replaysOneByOne = true
    node.receipts.clear()
    await node.restart()
    node.add(repair(v(4), listed))
    await node.settle()
    assert.ok(node.queue.isHalted)
    node.receipts.clear()
    await node.restart()
    await assertComplete()
  })

test('a repair ignores a later transaction or renewal, also at a node that has its receipt already', async () => {
  const [fatal, expired, renewal] = [tx('a', 1), { ...tx('b'), isExpired: true as const }, renew()]
  const history = [batch(fatal), repair(v(1), fatal, expired, renewal), batch(expired, tx('a')), renewal]
  await (await nodeWith(...history)).assertComplete()
  for (const window of [1, undefined]) {
    const lagging = await new TestNode(new ModelDisk(new SeededRandom(1), false), v(0), window).restart()
    lagging.add(...history)
    await lagging.assertResults(expectedResults(v(0), history))
  }
})

test('a node halts at a repair that lists an executed upgrade, even if that has no receipt', async () => {
  for (const restarts of [false, true]) {
    const step = { ...upgrade(v(1)), lacksReceipt: true as const }
    const obsolete = repair(v(0), step)
    const { node, add, assertComplete } = await nodeWith()
    node.takesCheckpoint = () => restarts
    await add(batch(tx('a')), step)
    if (restarts) await node.restart()
    await add(obsolete, batch(tx('a')))
    assert.equal(node.fatal, [obsolete.id])
    assert.is(node.queue.halt.fatal[0]?.detail, 'repair-lists-executed')
    await add(repair(v(2), obsolete))
    await assertComplete()
  }
})

test('a failed repair is named even if more transactions are fatal than a repair can list', async () => {
  Object.assign(LIMITS, { transactionsPerRepair: 2 })
  const fatal = [tx('a', 1), tx('b', 1)]
  const { node, add, assertComplete } = await nodeWith(batch(...fatal), repair(v(1, { breaks: 'load' }), ...fatal))
  for (const number of [2, 3]) await add(repair(v(number), ...node.fatal.map((id) => ({ id }))))
  await assertComplete()
})

test('a node that holds a transaction for a void repair does not name the repair that the others apply', async () => {
  const [one, other] = [tx('a', 1), tx('b', 1)]
  const broken = repair(v(1, { breaks: 'load' }), one, other)
  const history = [batch(one, other), broken]
  const [live, restarted] = [await nodeWith(...history), await nodeWith(...history)]
  await (await restarted.node.restart()).settle()
  const partial = repair(v(2), one, broken)
  for (const { node, add } of [live, restarted]) {
    await add(partial)
    assert.equal(node.fatal, [other.id])
  }
  assert.match(restarted.node.queue.halt.blocked ?? '', 'restart this node')
  await (await restarted.node.restart()).settle()
  const last = repair(v(3), other)
  for (const { node, add, versionsOf, assertComplete } of [live, restarted]) {
    assert.equal([versionsOf(one), node.queue.halt.blocked], [[2], null])
    await add(last)
    await assertComplete()
  }
})

test('a repair of a failed step keeps the limits of the queue, whatever was ordered during the halt', async () => {
  const window = 3
  for (const restarts of [false, true])
    for (const failed of [upgrade(v(1, { breaks: 'migrate' })), repair(v(1, { breaks: 'load' }), tx('a'))]) {
      const node = await new TestNode(new ModelDisk(new SeededRandom(1), false), v(0), window).restart()
      node.add(batch(tx('a')), failed, ...Array.from({ length: 10 * window }, () => batch(tx('a'))))
      await node.settle()
      assert.equal(node.fatal, [failed.id])
      node.add(repair(v(2), failed))
      if (restarts) await node.restart()
      const started = () => node.queue.lag - node.queue.backlogSize
      let most = started()
      await node.queue.until(() => {
        most = Math.max(most, started())
        return node.queue.lag === 0
      })
      assert.is(most, window)
      await node.assertResults(expectedResults(v(0), node.journal))
    }
})

test('if the repair of a failed repair fails too, a node names the first one within the limits of the queue', async () => {
  for (const window of [1, 100])
    for (const restarts of [false, true]) {
      const node = await new TestNode(new ModelDisk(new SeededRandom(1), false), v(0), window).restart()
      const first = repair(v(1, { breaks: 'load' }), tx('a'))
      const second = repair(v(2, { breaks: 'load' }), first)
      node.add(first, ...Array.from({ length: 10 }, () => batch(tx('a'))))
      await node.settle()
      node.add(second)
      if (restarts) await node.restart()
      await node.queue.until(() => node.fatal.length > 0)
      await node.settle()
      assert.ok(node.queue.lag - node.queue.backlogSize <= window, 'the queue keeps its limits')
      assert.equal(node.fatal, window === 1 ? [first.id] : [first.id, second.id])
      node.add(repair(v(3), first))
      await node.assertResults(expectedResults(v(0), node.journal))
    }
})

test('nodes with different orders name the same of too many fatal transactions', async () => {
  Object.assign(LIMITS, { transactionsPerRepair: 2 })
  for (const keys of [
    ['a', 'b', 'c', 'd'],
    ['', '', '', ''],
  ]) {
    const fatal = keys.map((key) => tx(key, 1))
    const batches = [batch(...fatal.slice(0, 2)), batch(...fatal.slice(2))]
    const [one, other] = [await nodeWith(...batches), await nodeWith(...batches.toReversed())]
    assert.is(one.node.fatal.length, 2)
    assert.equal(one.node.fatal, other.node.fatal)
  }
})

test('no checkpoint is allowed between a listed transaction and its repair', async () => {
  const fatal = tx('a', 1)
  const { node, add } = await nodeWith()
  const allowed: boolean[] = []
  const watch = () => node.queue.onCommit(() => allowed.push(node.runtime.canCapture))
  watch()
  await add(batch(tx('b')), batch(fatal), renew(), repair(v(1), fatal), batch())
  assert.equal(allowed.splice(0), [true, false, false, true, true])
  await node.restart()
  watch()
  await node.settle()
  assert.equal(allowed.slice(1), [false, false, true, true])
})

test('a missing file halts the node until the file appears, and a restart does not migrate again', async () => {
  const { disk, node, add, assertComplete } = await nodeWith(batch(tx('a')))
  disk.missing.add(1)
  await add(upgrade(v(1)), batch(tx('a')))
  assert.equal([node.queue.halt, node.runtime.pendingSteps], [{ fatal: [], blocked: 'the file is missing' }, 1])
  disk.missing.clear()
  await node.queue.until(() => node.queue.lag === 0)
  await node.restart()
  await assertComplete()
  assert.equal([disk.migrations, node.runtime.pendingSteps], [1, 0])
})

test.run()
