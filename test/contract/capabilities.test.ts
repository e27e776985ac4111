/** How a client learns the capabilities of a node from a response. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  capabilitiesOf,
  capabilityHeaders,
  OWN_CAPABILITIES,
  Unsupported,
} from '../../src/lib/contract/capabilities.js'

test('a client reads back the capabilities that a node reports', () => {
  assert.equal(capabilitiesOf(capabilityHeaders('1.2.3')), OWN_CAPABILITIES)
})

test('a reported list is complete: nothing is inferred beside it', () => {
  assert.equal(capabilitiesOf({ 'musig-capabilities': 'from-later', 'musig-reached': '0-' }), ['from-later'])
  assert.equal(capabilitiesOf({ 'musig-capabilities': '' }, { ageMs: 0 }), [])
})

test('the release that reported no capabilities is recognised by its responses', () => {
  const known = ['query-fresh', 'query-after', 'list-by-key', 'subscribe-after']
  assert.equal(capabilitiesOf({ 'musig-reached': '0-' }), known)
  assert.equal(capabilitiesOf({}, { path: 'a', value: 1, executed: 1, ageMs: null }), known)
  assert.equal(capabilitiesOf({}, { path: 'a', value: 1, executed: 1 }), [])
})

test('malformed names are dropped, and their number is limited', () => {
  assert.equal(capabilitiesOf({ 'musig-capabilities': `a,\u009b2J, ,b ,${'c'.repeat(65)}` }), ['a', 'b'])
  assert.is(capabilitiesOf({ 'musig-capabilities': 'a,'.repeat(1000) }).length, 256)
})

test('the error names the capability and the nodes that lack it', () => {
  const error = new Unsupported('query-fresh', ['signer 0', 'signer 2'], '3 of 4 signers are needed')
  assert.is(error.code, 'UNSUPPORTED')
  assert.match(error.message, /^signer 0, signer 2 do not support .*“query-fresh”\), and 3 of 4 signers are needed; /)
})

test.run()
