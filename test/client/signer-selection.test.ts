/** All clients choose the same signer, in a rotation that skips signers that cannot commit. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SignerSelector } from '../../src/lib/client/submitting/signer-selection.js'
import { until } from '../until.js'

const TURN_MS = 10_000
const NOBODY: ReadonlySet<number> = new Set()
const chosenBy = (choice: SignerSelector) =>
  Array.from({ length: 400 }, (_, turn) => choice.next({ to: undefined, tried: NOBODY }, turn * TURN_MS + turn))

test('all clients choose the same signer, and each signer gets its turns', () => {
  const [one, other] = [1, 2].map(() =>
    chosenBy(
      new SignerSelector(
        () => [0, 1, 2, 3],
        async () => true,
      ),
    ),
  )
  assert.equal(one, other)
  for (const signer of [0, 1, 2, 3]) {
    const share = (one ?? []).filter((chosen) => chosen === signer).length / 400
    assert.ok(share > 0.15 && share < 0.35, `signer ${signer} gets ${share}`)
  }
})

test('the turns of a signer that cannot commit go to others until it can; all other turns stay', async () => {
  let isWell = false
  const choice = new SignerSelector(
    () => [0, 1, 2, 3],
    async () => isWell,
  )
  const before = chosenBy(choice)
  choice.markUnhealthy(2)
  const meanwhile = chosenBy(choice)
  assert.not.ok(meanwhile.includes(2))
  assert.ok(before.every((signer, i) => signer === 2 || signer === meanwhile[i]))
  isWell = true
  await until('it is chosen again', () => chosenBy(choice).includes(2))
  assert.equal(chosenBy(choice), before)
  choice.close()
})

test('a named signer comes first, followed by each other signer once', () => {
  const choice = new SignerSelector(
    () => [0, 1, 2, 3],
    async () => true,
  )
  const tried = new Set<number>()
  for (let next = choice.next({ to: 3, tried }); next !== undefined; next = choice.next({ to: 3, tried }))
    tried.add(next)
  assert.is([...tried][0], 3)
  assert.equal([...tried].sort(), [0, 1, 2, 3])
})

test('an active client probes the signer of the next turn once, before that turn', async () => {
  const probed: number[] = []
  const selector = new SignerSelector(
    () => [0, 1, 2, 3],
    async (signer) => probed.push(signer) > 0,
  )
  for (let writes = 0; writes < 10; writes++) selector.connectAhead(19_500)
  await until('a signer is probed', () => probed.length > 0)
  assert.equal(probed, [selector.next({ to: undefined, tried: new Set() }, 20_000)])
  selector.close()
})

test.run()
