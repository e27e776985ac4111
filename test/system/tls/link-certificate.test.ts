/** Other programs are configured to trust a link certificate, so a later release must write the same one. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { sha256OfText } from '../../../src/lib/base/hash.js'
import { linkCertificate } from '../../../src/lib/system/tls/link-certificate.js'

/** The digests come from the build of 0.10.0. */
const CERTIFICATES: [what: string, hosts: string[], digest: string][] = [
  ['no hosts', [], '9002a569a0374569'],
  ['names and addresses', ['db.example.', '10.0.0.7', '2001:db8::7', '0.0.0.0', '::'], 'fb31528c7dae198e'],
  ['long names', ['a'.repeat(63), 'b'.repeat(200)], 'e4930110056280c0'],
]

for (const [what, hosts, digest] of CERTIFICATES)
  test(`the certificate for ${what} is that of 0.10.0`, () => {
    const { cert } = linkCertificate(new Uint8Array(32).fill(7), hosts)
    assert.is(sha256OfText(cert).slice(0, 16), digest)
  })

test.run()
