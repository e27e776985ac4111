/** A program opens the keys that `keys gen --kind client` writes. */
import { chmodSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { clusterFileOf, type MusigError, openClientKey } from '../../src/index.js'
import { toHex } from '../../src/lib/base/bytes.js'
import { encryptKey, openSecret, writeKeyFile } from '../../src/lib/node/keys/keystore.js'
import { loadCrypto } from '../../src/lib/system/crypto/load-crypto.js'
import { Bench } from '../commands/musig.js'

const bench = new Bench()
const { home } = bench
test.after(() => bench.remove())

async function refused(work: Promise<unknown>, code: string, message: RegExp): Promise<void> {
  const error = (await work.catch((reason: unknown) => reason)) as MusigError
  assert.is(error.code, code)
  assert.match(error.message, message)
}

async function withVariables<T>(variables: Record<string, string>, work: () => T): Promise<Awaited<T>> {
  const { env } = process
  process.env = { ...variables }
  try {
    return await work()
  } finally {
    process.env = env
  }
}

test('a key opens by its name and by its path, in the default home of the commands', async () => {
  const env = { MUSIG_HOME: '', XDG_DATA_HOME: bench.folder }
  const { stdout } = await bench.process(['keys', 'gen', '--kind', 'client', '--name', 'ann', '--insecure', '--json'], {
    env,
  })
  const key = await withVariables(env, () => openClientKey('ann'))
  assert.match(stdout, toHex(key.publicKey))
  assert.equal(loadCrypto().ed25519.publicKey(key.secretKey), key.publicKey)
  const path = join(bench.folder, 'musig/keys/ann.json')
  assert.equal(await openClientKey(path), key)
  assert.is(await withVariables({ MUSIG_HOME: home }, () => clusterFileOf('c')), join(home, 'clusters/c/cluster.json'))
  chmodSync(path, 0o644)
  await refused(openClientKey(path), 'BAD_INPUT', /chmod 600/)
})

test('keys gen prints the path of a client key’s public file, which initial values can name', async () => {
  const { stdout } = await bench.here(['keys', 'gen', '--kind', 'client', '--name', 'staff', '--insecure'])
  assert.match(stdout, join(home, 'keys/staff.pub.json'))
})

test('an encrypted key needs its passphrase, and other keys are refused', async () => {
  await bench.here(['keys', 'gen', '--name', 'signer', '--insecure'])
  const key = openSecret('client', new Uint8Array(32).fill(3), loadCrypto())
  const passphrase = 'correct horse'
  const kdf = { function: 'pbkdf2', params: { dklen: 32, c: 1024, prf: 'hmac-sha256', salt: '00'.repeat(32) } } as const
  await writeKeyFile(join(home, 'keys/bob.json'), await encryptKey(key, passphrase, { kdf }))
  assert.equal((await openClientKey('bob', { home, passphrase })).secretKey, key.secretKey)
  const open = () => openClientKey('bob', { home })
  const MUSIG_PASSPHRASE_FILE = bench.file('passphrase', `${passphrase}\n`)
  assert.equal((await withVariables({ MUSIG_PASSPHRASE_FILE }, open)).secretKey, key.secretKey)
  await refused(withVariables({}, open), 'BAD_INPUT', /is encrypted; give the option/)
  await refused(openClientKey('bob', { home, passphrase: 'wrong' }), 'BAD_INPUT', /wrong passphrase/)
  await refused(openClientKey('signer', { home }), 'BAD_INPUT', /a signer’s key/)
  await refused(openClientKey('nobody', { home }), 'NOT_FOUND', /there are: bob, signer/)
})

test.run()
