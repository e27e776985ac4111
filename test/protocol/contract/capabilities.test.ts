/** How a client learns the capabilities of a node from a response. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { capabilitiesOf, capabilityHeaders, OWN_CAPABILITIES } from '../../../src/lib/protocol/contract/capabilities.js'

test('a client reads back the capabilities that a node reports', () => {
  assert.equal(capabilitiesOf(capabilityHeaders('1.2.3')), OWN_CAPABILITIES)
})

test('malformed names are dropped, and their number is limited', () => {
  assert.equal(capabilitiesOf({ 'musig-capabilities': `a,\u009b2J, ,b ,${'c'.repeat(65)}` }), ['a', 'b'])
  assert.is(capabilitiesOf({ 'musig-capabilities': 'a,'.repeat(1000) }).length, 256)
})

test.run()
