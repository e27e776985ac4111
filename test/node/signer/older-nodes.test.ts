/** A signer does not accept a key at which a linked node of an earlier release would stop. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { OWN_CAPABILITIES } from '../../../src/lib/contract/capabilities.js'
import { validateKeysForOlderNodes } from '../../../src/lib/node/signer/older-nodes.js'
import { skipped } from '../../skip.js'

const KEY = 'x\u0897\u0323'
const validate = (key: string, capabilities: readonly string[]) =>
  validateKeysForOlderNodes(
    { deps: ['a', key] },
    { connected: () => [1], capabilitiesOf: () => capabilities, listPeers: () => [] },
  )

test('a key is accepted if all linked nodes can decode it', () => {
  assert.equal([validate('é', []), validate(KEY, OWN_CAPABILITIES)], [undefined, undefined])
})

if (KEY.normalize() === KEY) skipped(1, 'this Node has no tables of Unicode 16')
else
  test('a key that a later Unicode reorders is refused while an older node is linked', () => {
    assert.match(validate(KEY, ['machine-upgrade']) ?? '', 'upgrade all signers')
  })

test.run()
