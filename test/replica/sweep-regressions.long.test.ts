// time limit: 600 s
// runs in CI
/** Seeds with which the sweep `replicas` has failed. Those of the table run without its mutations. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { simulateReplicas, sweptVariation } from './simulation/run.js'
import { variationOf, withFocus, withMoves, withMutations, withOneThird } from './simulation/variation.js'

const REGRESSIONS = {
  20377300: 'all signers roll back a batch on which the votes of a later fast certificate depend',
  162857752: 'a Byzantine signer proves a value before the honest signers commit it',
  167256010: 'a signer dies while half of the others have executed a contested batch and one is in state sync',
  172300637: 'without the guard, only a removed signer and one that dies hold the closing certificate',
  172300845: 'a Byzantine signer reports a state with a batch whose certificate it hides',
  217202124: 'of six signers, one is dead, one is in state sync, and only one has executed a contested batch',
  365454958: 'a Byzantine signer serves two needed signers in turn a snapshot that is ahead of all others',
  399403107: 'a signer loses power before the end of its recovery from state loss is durable',
  598963040: 'a Byzantine signer fills its quota of relays, and a batch holds two transactions',
  598963137: 'only a Byzantine signer has entered the epoch of an upgrade, and reports it to a joining signer',
  598963563: 'a peer enters two epochs before the first of their reconfigurations is confirmed',
  649783990: 'two signers lag behind a chain of contested batches while a third is dead',
  715956420: 'the first source of a new signer was replaced while it was down, and serves its last epoch',
  826685524: 'a signer rolls back the first batch of an epoch, and is down while the others prune the one before',
  893615134: 'a Byzantine signer serves a snapshot of an epoch that only it has entered',
}

for (const [seed, situation] of Object.entries(REGRESSIONS))
  test(`seed ${seed}: ${situation}`, async () => {
    assert.equal((await simulateReplicas(withMoves(variationOf(Number(seed))))).violations, [])
  })

test('seed 3729879870: a signer crashes between two votes, and replaces the one that it never wrote', async () => {
  const variation = withOneThird(withMutations(withMoves(variationOf(3729879870))))
  assert.equal((await simulateReplicas(variation)).violations, [])
})

test('seed 3581758417: two of four signers have deleted the batches and receipts that a subscriber lacks', async () => {
  const variation = withOneThird(withFocus(withMutations(withMoves(variationOf(3581758417)))))
  assert.equal((await simulateReplicas(variation)).violations, [])
})

test('seed 3094646293: a Byzantine server omits the history of a cursor that the witnesses have pruned', async () => {
  const variation = withFocus(withMutations(withMoves(variationOf(3094646293))))
  assert.equal((await simulateReplicas(variation)).violations, [])
})

test('seed 3569996012: a Byzantine server replaces a cursor that the witnesses have pruned with a false one', async () => {
  const variation = withFocus(withMutations(withMoves(variationOf(3569996012))))
  assert.equal((await simulateReplicas(variation)).violations, [])
})

test('seed 2443695828: a peer gives up a snapshot with a moved reconfiguration, in which no batch executes', async () => {
  const variation = withFocus(withMutations(withMoves(variationOf(2443695828))))
  assert.equal((await simulateReplicas(variation)).violations, [])
})

test('seed 2194025691: the confirmations of a snapshot arrive after the point of the one signer that is ahead', async () => {
  const variation = withFocus(withMutations(withMoves(variationOf(2194025691))))
  assert.equal((await simulateReplicas(variation)).violations, [])
})

test('seed 2236955280: a new peer gives up an outdated snapshot whose source withholds the later batches', async () => {
  const variation = withFocus(withMutations(withMoves(variationOf(2236955280))))
  assert.equal((await simulateReplicas(variation)).violations, [])
})

test('seed 13038505736: a client gets a result from a pruned batch, whose position covers all keys of the batch', async () => {
  assert.equal((await simulateReplicas(sweptVariation(13038505736))).violations, [])
})

test('seed 19223700512: a read fails, and the last reply is a Byzantine value that is not JSON', async () => {
  assert.equal((await simulateReplicas(sweptVariation(19223700512))).violations, [])
})

test('seed 10000000004: after a read of a range, a Byzantine signer proves an older value of its key', async () => {
  assert.equal((await simulateReplicas(sweptVariation(10000000004, true))).violations, [])
})

test('seed 12896156133: after a watched value, a client that does not verify reads at a lagging signer', async () => {
  assert.equal((await simulateReplicas(sweptVariation(12896156133))).violations, [])
})

test.run()
