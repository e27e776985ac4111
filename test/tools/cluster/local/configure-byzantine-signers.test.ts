/** The Byzantine signers of a cluster after one signer's attack strategy is changed. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { withChangedAttack } from '../../../../src/lib/tools/cluster/local/configure-byzantine-signers.js'
import { saysWhy } from '../../../protocol/core/refusal.js'

const stands = {
  liars: [
    { signers: [1, 2], strategy: 'silent' as const, seed: 'a' },
    { signers: [4, 5], strategy: 'collude' as const, seed: 'b' },
  ],
}
const [silent, colluding] = stands.liars

test('one signer gets a new attack strategy or becomes honest, and the others keep theirs', () => {
  assert.equal(withChangedAttack(3, 'twin', stands), [silent, colluding, { signers: [3], strategy: 'twin' }])
  assert.equal(withChangedAttack(2, 'withhold', stands), [
    { ...silent, signers: [1] },
    colluding,
    { signers: [2], strategy: 'withhold' },
  ])
  assert.equal(withChangedAttack(2, 'none', stands), [{ ...silent, signers: [1] }, colluding])
  assert.equal(withChangedAttack(3, 'none', { liars: [] }), [])
})

test('a colluding strategy cannot be started or ended for a single signer', () => {
  saysWhy(() => withChangedAttack(3, 'split', stands), 'BAD_INPUT', 'split takes several signers')
  saysWhy(() => withChangedAttack(4, 'none', stands), 'BAD_INPUT', 'collude takes several signers')
  saysWhy(() => withChangedAttack(3, 'fib', stands), 'BAD_INPUT', 'unknown attack strategy “fib”')
})

test.run()
