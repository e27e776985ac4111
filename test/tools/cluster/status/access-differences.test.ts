/** The digest of an access file, and the warning that names the signer whose file differs. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { accessDigestOf } from '../../../../src/lib/node/api/access/access-digest.js'
import type { KnownToken } from '../../../../src/lib/node/api/access/token-file.js'
import { accessWarnings, readAccessDigest } from '../../../../src/lib/tools/cluster/status/access-differences.js'

const token = (name: string, more: Partial<KnownToken> = {}): KnownToken => ({
  ...{ name, role: 'read', sha256: new Uint8Array(32) },
  ...more,
})
const digestOf = (...tokens: KnownToken[]) => accessDigestOf({ tokens, peers: [] })
const warningFor = (...digests: (string | null)[]) =>
  accessWarnings(digests.map((accessDigest, index) => ({ index, seat: index, name: `n${index}`, accessDigest }))).join()

test('the order of entries does not count, but every right does', () => {
  assert.is(digestOf(token('a'), token('b')), digestOf(token('b'), token('a', { perSecond: 0 })))
  const changes: Partial<KnownToken>[] = [
    {},
    { role: 'submit' },
    { sha256: new Uint8Array(32).fill(1) },
    { origins: ['https://a.example'] },
    { perSecond: 5 },
    { readOnly: true },
  ]
  const digests = changes.map((change) => digestOf(token('a', change)))
  digests.push(accessDigestOf({ tokens: [token('a')], peers: [{ name: 'p', key: '00' }] }))
  assert.is(new Set(digests).size, digests.length)
})

test('the odd signer is named, and neither half of a tie is blamed', () => {
  assert.match(warningFor('a', 'b', 'a', 'a'), /^The access file of signer 1 \(n1\) differs/)
  assert.match(warningFor('a', 'b', 'b', 'a'), /different access files: one at signer 0.*signer 3.*; one at signer 1/)
})

test('a signer that reports no valid digest, or was evicted, causes no warning', () => {
  assert.is(warningFor('a', readAccessDigest(undefined), 'a', readAccessDigest({})), '')
  const signers = [0, null].map((seat, index) => ({ index, seat, name: 'n', accessDigest: `${index}` }))
  assert.equal(accessWarnings(signers), [])
})

test.run()
