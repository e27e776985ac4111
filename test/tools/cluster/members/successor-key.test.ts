// runs in CI
/** Commands must open the key that replaces another one as they opened that one. */
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { Keyring } from '../../../../src/lib/node/keys/keyring.js'
import type { SignerEntry } from '../../../../src/lib/protocol/model/manifest.js'
import { loadCrypto } from '../../../../src/lib/system/crypto/load-crypto.js'
import { readNewPassphrase, readPassphrase } from '../../../../src/lib/tools/cli/passphrase-prompt.js'
import { prepareSuccessorKey, signerKeysIn } from '../../../../src/lib/tools/cluster/members/successor-key.js'
import { Bench } from '../../../commands/musig.js'

const bench = new Bench()
test.after(() => bench.remove())

test('a successor shares the generated passphrase of the key that it replaces', async () => {
  const home = join(bench.folder, 'bob')
  assert.is((await bench.here(['keys', 'gen', '--name', 'bob', `--home=${home}`])).code, 0)
  const ring = new Keyring(join(home, 'keys'))
  const old = present((await signerKeysIn(ring))[0], 'the old key')
  const leaver = { name: 'bob', region: '', publicKey: old.publicKey } as SignerEntry
  const read = (file: string | undefined) => readNewPassphrase(file, 'Passphrase')
  await prepareSuccessorKey(ring, leaver, loadCrypto(), { home, file: undefined, read })

  const successor = present((await signerKeysIn(ring))[0], 'the new key')
  assert.not.equal(successor.publicKey, old.publicKey)
  assert.not.ok(successor.insecure)
  const opened = await ring.open(successor, loadCrypto(), (locked) => readPassphrase(undefined, locked, home))
  assert.equal(opened.publicKey, successor.publicKey)
})

test.run()
