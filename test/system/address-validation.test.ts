/**
 * Which addresses are accepted for a signer's API and links, and the errors for other addresses.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { apiUrl, linkUrl } from '../../src/lib/system/address-validation.js'

test('a link address is not accepted as an API address, and vice versa', () => {
  assert.is(linkUrl('wss://a.example:7000').origin, 'wss://a.example:7000')
  assert.is(apiUrl('https://a.example:7000').origin, 'https://a.example:7000')
  assert.throws(() => apiUrl('wss://a.example:7000'), /is not of the form https:\/\/host:port, or http:\/\/127/)
  assert.throws(() => linkUrl('https://a.example:7000'), /is not of the form wss:\/\/host:port, or http:\/\/127/)
})

test.run()
