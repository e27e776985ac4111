// runs in CI
/**
 * Key files: the EIP-2335 vectors, round trips of both formats, file modes, durability, and
 * validation before any expensive work.
 */
import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import {
  chmodSync,
  chownSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { create, schemaValidationErrors } from '@chainsafe/bls-keystore'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fromHex, toHex } from '../../../src/lib/base/bytes.js'
import { MusigError } from '../../../src/lib/base/errors.js'
import { sha256 } from '../../../src/lib/base/hash.js'
import { readFilePassphrase } from '../../../src/lib/base/passphrase.js'
import { encryptKeys } from '../../../src/lib/node/keys/encrypt-keys.js'
import { deriveMaster, randomSecretKey } from '../../../src/lib/node/keys/key-derivation.js'
import {
  checkPublicKey,
  Keyring,
  publicKeyFile,
  publicKeyJson,
  readPublicKey,
} from '../../../src/lib/node/keys/keyring.js'
import {
  encryptedKey,
  encryptKey,
  insecureKey,
  type Kdf,
  keyFileText,
  linkSecretOf,
  type OpenKey,
  openKeyFile,
  openSecret,
  parseKeyFile,
  readKeyFile,
  unlockKey,
  writeKeyFile,
} from '../../../src/lib/node/keys/keystore.js'
import { loadCrypto } from '../../../src/lib/system/crypto/load-crypto.js'
import { makePrivateFolder, readPrivateFile, writePrivateFile } from '../../../src/lib/system/private-files.js'
import { longTest } from '../../long-run.js'
import { NO_VECTORS, skipped } from '../../skip.js'

const crypto = loadCrypto()
const ROOT = fileURLToPath(new URL('../../..', import.meta.url))
const VECTORS = fileURLToPath(new URL('../../../../shared/vectors/eip-2335-keystores/', import.meta.url))
/** The password and secret of all vectors that do not specify their own. */
const PASSWORD = '𝔱𝔢𝔰𝔱𝔭𝔞𝔰𝔰𝔴𝔬𝔯𝔡🔑'
const SECRET = '000000000019d6689c085ae165831e934ff763ae46a2a6c172b3f1b60a8ce26f'
const FILES = [
  'chainsafe/pbkdf2-0.json',
  'chainsafe/pbkdf2-1.json',
  'chainsafe/scrypt-0.json',
  'chainsafe/scrypt-1.json',
  'erc-2335-text/pbkdf2.json',
  'erc-2335-text/scrypt.json',
  'staking-deposit-cli/test0.json',
  'staking-deposit-cli/test1.json',
]
const PASSPHRASE = 'correct horse battery'
/** Cheap parameters, for tests only. */
const QUICK: Kdf = { function: 'scrypt', params: { dklen: 32, n: 16, r: 8, p: 1, salt: '00'.repeat(32) } }

const folder = mkdtempSync(join(tmpdir(), 'musig-keystore-'))
test.after(() => rmSync(folder, { recursive: true, force: true }))

function freshFolder(): string {
  return mkdtempSync(join(folder, 'keys-'))
}

function newKey(kind: 'signer' | 'client' = 'signer'): OpenKey {
  return openSecret(kind, kind === 'signer' ? randomSecretKey() : Uint8Array.from(randomBytes(32)), crypto)
}

async function refusal(work: Promise<unknown> | (() => unknown), code: string, reason: RegExp): Promise<void> {
  const error = await (async () => (typeof work === 'function' ? work() : work))().then(
    () => assert.unreachable(`not refused: ${reason}`),
    (thrown: unknown) => thrown,
  )
  assert.instance(error, MusigError)
  assert.is((error as MusigError).code, code)
  assert.match((error as MusigError).message, reason)
  assert.not.match((error as MusigError).message, /\n/)
}

if (existsSync(VECTORS)) {
  test('no file of vectors is left out', () => {
    const found = readdirSync(VECTORS, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.json'))
    assert.equal(found.sort(), [...FILES].sort())
  })
}

for (const name of FILES) {
  if (!existsSync(join(VECTORS, name))) {
    skipped(1, NO_VECTORS)
    continue
  }
  // Each scrypt vector takes more than a second.
  const declare = name.includes('pbkdf2-0') || name.startsWith('erc-2335-text') ? test : longTest
  declare(`EIP-2335 ${name}: opens with its password, and with no other`, async () => {
    const document = JSON.parse(readFileSync(join(VECTORS, name), 'utf8')) as {
      keystore?: object
      password?: string
      secret?: string
    }
    const file = parseKeyFile(JSON.stringify(document.keystore ?? document), name)
    const key = await unlockKey(file, crypto, document.password ?? PASSWORD)
    assert.is(toHex(key.secretKey), (document.secret ?? SECRET).replace('0x', ''))
    assert.is(toHex(key.publicKey), toHex(file.publicKey as Uint8Array))
    if (name.includes('pbkdf2'))
      await refusal(unlockKey(file, crypto, 'another password', name), 'BAD_INPUT', /^wrong passphrase for /)
  })
}

test('a key that was made with a byte-order mark in its passphrase opens without it too', async () => {
  const key = newKey('signer')
  const options = { kdf: QUICK, path: '', description: '' }
  const file = parseKeyFile(keyFileText(await encryptKey(key, `\ufeff${PASSPHRASE}`, options)), 'the file')
  assert.equal(await unlockKey(file, crypto, PASSPHRASE), key)
})

test('an encrypted key decrypts only with the right passphrase, and the file reveals no secret', async () => {
  for (const kind of ['signer', 'client'] as const) {
    const key = newKey(kind)
    const text = keyFileText(
      await encryptKey(key, PASSPHRASE, { kdf: QUICK, path: 'm/12381/3600/0/0/0', description: 'a signer' }),
    )
    assert.not.match(text, new RegExp(toHex(key.secretKey)))
    const file = parseKeyFile(text, 'the file')
    assert.is(file.type, 'encrypted')
    assert.is(file.kind, kind)
    assert.equal(await unlockKey(file, crypto, PASSPHRASE), key)
    // Control codes do not count (EIP-2335).
    assert.equal(await unlockKey(file, crypto, `${PASSPHRASE}\u0007`), key)
    await refusal(unlockKey(file, crypto, 'correct horse batterz', 'k'), 'BAD_INPUT', /^wrong passphrase for k$/)
    await refusal(
      unlockKey(file, crypto, undefined, 'k'),
      'BAD_INPUT',
      /k is encrypted; give its passphrase with --passphrase-file/,
    )
    if (kind === 'signer')
      assert.equal(Object.keys(JSON.parse(text)).sort(), ['crypto', 'description', 'path', 'pubkey', 'uuid', 'version'])
  }
})

longTest('new keystores use scrypt with 2^18 rounds, and their own salt and iv', async () => {
  const key = newKey()
  const [a, b] = await encryptKeys([{ key }, { key }], PASSPHRASE)
  assert.ok(a?.type === 'encrypted' && b?.type === 'encrypted')
  const { kdf, cipher } = a.keystore.crypto
  assert.ok(kdf.function === 'scrypt' && kdf.params.n === 2 ** 18 && kdf.params.r === 8 && kdf.params.p === 1)
  assert.is.not(kdf.params.salt, b.keystore.crypto.kdf.params.salt)
  assert.is.not(cipher.params.iv, b.keystore.crypto.cipher.params.iv)
  assert.is.not(a.keystore.uuid, b.keystore.uuid)
  assert.equal(await unlockKey(a, crypto, PASSPHRASE), key)
})

test('several keys are encrypted by threads, in their order, each counted once', async () => {
  const keys = Array.from({ length: 7 }, () => ({ key: newKey() }))
  const counts: number[] = []
  const files = await encryptKeys(keys, PASSPHRASE, { kdf: QUICK, onDone: (done) => counts.push(done) })
  assert.equal(counts, [1, 2, 3, 4, 5, 6, 7])
  for (const [i, file] of files.entries()) assert.equal(await unlockKey(file, crypto, PASSPHRASE), keys[i]?.key)
  assert.equal(await encryptKeys([], PASSPHRASE), [])
  await refusal(encryptKeys(keys, 'short', { kdf: QUICK }), 'BAD_INPUT', /too short/)
})

test('the link key is derived from the BLS key with its own tag', () => {
  const secret = fromHex('01'.repeat(32))
  assert.is(toHex(linkSecretOf(secret)), toHex(sha256(Buffer.concat([Buffer.from('musig/v1/link-secret\0'), secret]))))
  assert.is(toHex(linkSecretOf(secret)), 'cb8a3f0790a0fbdd77cd9a013808e94b9dbcac3e3a92eaa7776333062b801f05')
  const key = openSecret('signer', secret, crypto)
  assert.ok(key.kind === 'signer')
  const message = Buffer.from('hello')
  assert.ok(crypto.ed25519.verify(key.linkKey, message, crypto.ed25519.sign(key.linkSecretKey, message)))
})

test('plain keys are marked insecure and can be read back', async () => {
  for (const kind of ['signer', 'client'] as const) {
    const key = newKey(kind)
    const text = keyFileText(insecureKey(key))
    assert.is((JSON.parse(text) as { insecure: unknown }).insecure, true)
    assert.equal(await unlockKey(parseKeyFile(text, 'f'), crypto), key)
  }
})

test('the cost of decryption is checked before decryption starts', async () => {
  const file = JSON.parse(keyFileText(await encryptKey(newKey(), PASSPHRASE, { kdf: QUICK })))
  const withKdf = (name: string, params: object) => () => {
    const kdf = { function: name, message: '', params: { dklen: 32, salt: 'aa'.repeat(32), ...params } }
    // The parser has no passphrase, so it cannot have started to decrypt.
    return parseKeyFile(JSON.stringify({ ...file, crypto: { ...file.crypto, kdf } }), 'f')
  }
  await refusal(withKdf('scrypt', { n: 2 ** 30, r: 8, p: 1 }), 'BAD_INPUT', /bytes of memory/)
  await refusal(withKdf('scrypt', { n: 2 ** 18, r: 2 ** 20, p: 1 }), 'BAD_INPUT', /bytes of memory/)
  await refusal(withKdf('scrypt', { n: 2 ** 18, r: 8, p: 9 }), 'BAD_INPUT', /too much work/)
  await refusal(withKdf('scrypt', { n: 3, r: 8, p: 1 }), 'BAD_INPUT', /impossible costs/)
  await refusal(withKdf('scrypt', { n: 0, r: 0, p: 0 }), 'BAD_INPUT', /impossible costs/)
  await refusal(withKdf('scrypt', { n: 16, r: 8, p: 1, dklen: 2 ** 31 }), 'BAD_INPUT', /a key of/)
  await refusal(
    withKdf('pbkdf2', { c: 9, prf: 'hmac-sha256', salt: 'ab'.repeat(65) }),
    'BAD_INPUT',
    /salt of more than/,
  )
  await refusal(
    withKdf('pbkdf2', { c: 9, prf: 'hmac-sha256', salt: 'x' }),
    'BAD_INPUT',
    /the salt of its pbkdf2 is not hex/,
  )
  await refusal(withKdf('pbkdf2', { c: 9, prf: 'hmac-sha512' }), 'BAD_INPUT', /“hmacsha512”, not hmac-sha256/)
  await refusal(withKdf('scrypt', { n: 1.5, r: 8, p: 1 }), 'BAD_INPUT', /parameter n is not an integer/)
  await refusal(withKdf('scrypt', { n: 16, r: 8 }), 'BAD_INPUT', /parameter p is not an integer/)
  await refusal(withKdf('pbkdf2', { c: 10_000_001, prf: 'hmac-sha256' }), 'BAD_INPUT', /10000001 rounds/)
  await refusal(withKdf('pbkdf2', { c: 0, prf: 'hmac-sha256' }), 'BAD_INPUT', /0 rounds/)
  await refusal(withKdf('argon2', {}), 'BAD_INPUT', /“argon2”, neither pbkdf2 nor scrypt/)
})

test('malformed key files are rejected, and never quoted', async () => {
  const secret = '5e'.repeat(32)
  const good = keyFileText(insecureKey(openSecret('signer', fromHex('01'.repeat(32)), crypto)))
  const plain = JSON.parse(good)
  const locked = JSON.parse(keyFileText(await encryptKey(newKey(), PASSPHRASE, { kdf: QUICK })))
  const damaged = (part: 'cipher' | 'checksum', message: string) => ({
    ...locked,
    crypto: { ...locked.crypto, [part]: { ...locked.crypto[part], message } },
  })
  const cases: [unknown, RegExp][] = [
    ['', /f is not a key file: it is empty/],
    [`{"secretKey": "${secret}`, /not JSON/],
    [[], /it is a list/],
    [[{ pubkey: 'ab', amount: 32000000000 }], /deposit data, which holds no key/],
    [{ keystores: ['{}', '{}'], passwords: [] }, /save each one in a separate file/],
    [publicKeyJson(publicKeyFile(crypto, newKey('client'), 'bob')), /only the public part of a key/],
    [
      { version: 3, crypto: { ciphertext: 'ab', mac: 'cd' } },
      /Ethereum account \(version 3\), which does not contain a BLS key/,
    ],
    [{ version: 1, nextaccount: 0, crypto: locked.crypto }, /a wallet/],
    [{ ...locked, version: { toString: 0 } }, /its version is \{"toString":0\}, not 4/],
    [null, /not a JSON object/],
    [{}, /not a key file/],
    [{ ...plain, schema: 2 }, /schema/],
    [{ ...plain, kind: 'peer' }, /kind/],
    [{ ...plain, secretKey: `${secret}ff` }, /secretKey has 33 bytes, not 32/],
    [{ ...plain, secretKey: 'x' }, /secretKey is not hex/],
    [{ ...plain, publicKey: plain.publicKey.slice(2) }, /public key has 47 bytes, not 48/],
    [{ ...plain, secretKey: undefined }, /secretKey is missing/],
    [{ ...locked, version: 3 }, /version/],
    [{ ...locked, pubkey: 'ab' }, /public key has 1 bytes, not 48/],
    [damaged('cipher', 'aa'), /cipher/],
    [damaged('checksum', 'zz'), /checksum/],
  ]
  for (const [document, reason] of cases) {
    const text = typeof document === 'string' ? document : JSON.stringify(document)
    await refusal(() => parseKeyFile(text, 'f'), 'BAD_INPUT', reason)
    assert.throws(
      () => parseKeyFile(text, 'f'),
      (error: Error) => !error.message.includes(secret),
    )
  }
  const other = parseKeyFile(JSON.stringify({ ...plain, secretKey: secret }), 'f')
  await refusal(unlockKey(other, crypto, undefined, 'f'), 'BAD_INPUT', /does not belong to its public key/)
  const zero = parseKeyFile(JSON.stringify({ ...plain, secretKey: '00'.repeat(32) }), 'f')
  await refusal(unlockKey(zero, crypto), 'BAD_INPUT', /zero/)
  // A broken ciphertext cannot be told from a wrong passphrase.
  const broken = parseKeyFile(JSON.stringify(damaged('cipher', '00'.repeat(32))), 'f')
  await refusal(unlockKey(broken, crypto, PASSPHRASE, 'f'), 'BAD_INPUT', /wrong passphrase/)
})

/** The variants that other tools write, derived from the strict format. */
type Keystore = {
  crypto: Record<'kdf' | 'checksum' | 'cipher', { function: string; message: string; params: Record<string, unknown> }>
} & Record<string, unknown>
const WRITTEN: Record<string, (strict: Keystore) => object> = {
  'nothing but what opens it': ({ crypto }) => ({ crypto }),
  'empty fields': (strict) => ({ ...strict, description: null, pubkey: '', path: null, uuid: '' }),
  'a name, and no path': ({ path: _, ...strict }) => ({
    ...strict,
    name: 'keystore',
    encryptor: 'keystore',
    next_account: 1,
  }),
  '0x before hex': (strict) => ({ ...strict, pubkey: `0x${strict.pubkey}` }),
  'numbers as text': (strict) => ({ ...strict, version: '4' }),
  'capitals, 0x and other hyphens in the crypto part': ({ crypto: { kdf, checksum, cipher }, ...strict }) => ({
    ...strict,
    pubkey: String(strict['pubkey']).toUpperCase(),
    crypto: {
      kdf: {
        ...kdf,
        function: 'SCRYPT',
        params: { ...kdf.params, n: '16', salt: `0x${kdf.params['salt']}` },
        message: undefined,
      },
      checksum: { function: 'SHA-256', message: checksum.message.toUpperCase() },
      cipher: { ...cipher, message: `0x${cipher.message.toUpperCase()}` },
    },
  }),
}

for (const [form, write] of Object.entries(WRITTEN)) {
  test(`a keystore with ${form} opens, and is written in the strict form`, async () => {
    const key = newKey()
    const strict = JSON.parse(keyFileText(await encryptKey(key, PASSPHRASE, { kdf: QUICK })))
    const file = parseKeyFile(JSON.stringify(write(strict)), 'f')
    assert.equal(await unlockKey(file, crypto, PASSPHRASE), key)
    const written: unknown = JSON.parse(keyFileText({ ...file, publicKey: key.publicKey }))
    assert.is(schemaValidationErrors(written), null)
    assert.equal({ ...(written as object), uuid: strict.uuid }, strict)
  })
}

test('salts of any length up to 64 bytes open', async () => {
  for (const bytes of [0, 1, 16, 64]) {
    const kdf: Kdf = { function: 'scrypt', params: { ...QUICK.params, n: 16, r: 8, p: 1, salt: 'ab'.repeat(bytes) } }
    const key = newKey()
    const text = keyFileText(await encryptKey(key, PASSPHRASE, { kdf }))
    assert.equal(await unlockKey(parseKeyFile(text, 'f'), crypto, PASSPHRASE), key)
  }
})

test('a key encrypted with a passphrase as earlier versions read it from a file still opens with that file, and this is reported', async () => {
  const open = async (secret: string, file: Uint8Array) => {
    let outdated = 0
    const key = newKey()
    // Call the library directly, because such a passphrase is rejected for new keys.
    const keystore = await create(secret, key.secretKey, key.publicKey, '', null, QUICK)
    const passphrase = readFilePassphrase(file, 'pass.txt', { name: 'k', path: 'k' }, () => outdated++)
    assert.equal(await unlockKey(encryptedKey(key, keystore), crypto, passphrase, 'k'), key)
    return outdated
  }
  const latin1 = Buffer.from('päsßwört-lang\n', 'latin1')
  assert.is(await open('p\ufffdssw\ufffdrt-lang', Buffer.from('p\xe4ssw\xf6rt-lang\n', 'latin1')), 1)
  assert.is(await open('\ufeffcorrect horse', Buffer.from('\ufeffcorrect horse\r\n')), 1)
  assert.is(await open('correct horse', Buffer.from('\ufeffcorrect horse\r\n')), 0)
  assert.is(await open('first line\nsecond line', Buffer.from('first line\nsecond line\n')), 1)
  assert.is(await open('first line', Buffer.from('first line\nsecond line\n')), 0)
  await refusal(open('päsßwört-lang', latin1), 'BAD_INPUT', /^pass\.txt, line 1, is not UTF-8/)
  await refusal(open('another one', Buffer.from('first line\nsecond line\n')), 'BAD_INPUT', /^wrong passphrase for k$/)
  await refusal(
    open('correct horse', Buffer.from('correct horse \r\n')),
    'BAD_INPUT',
    /^wrong passphrase for k; it begins or ends with a space/,
  )
})

test('files are 0600 in folders of 0700, never overwritten, and leave nothing beside them', async () => {
  const keys = join(freshFolder(), 'a', 'b')
  await makePrivateFolder(keys)
  assert.is(statSync(keys).mode & 0o777, 0o700)
  const path = join(keys, 'k.json')
  const key = newKey()
  await writeKeyFile(path, insecureKey(key))
  assert.is(statSync(path).mode & 0o777, 0o600)
  assert.equal(await openKeyFile(path, crypto), key)
  await refusal(writeKeyFile(path, insecureKey(newKey())), 'ALREADY_EXISTS', /nothing was overwritten/)
  assert.equal(await openKeyFile(path, crypto), key)
  const next = newKey()
  await writeKeyFile(path, insecureKey(next), { replace: true })
  assert.equal(await openKeyFile(path, crypto), next)
  assert.equal(readdirSync(keys), ['k.json'])
  await refusal(
    writePrivateFile(join(keys, 'missing', 'k.json'), 'x'),
    'BAD_INPUT',
    /cannot write .*: no such file or directory$/,
  )
})

test('a replaced file keeps its location and its owner', async () => {
  const keys = freshFolder()
  const [path, link] = [join(keys, 'k.json'), join(keys, 'link.json')]
  writeFileSync(path, 'old', { mode: 0o600 })
  symlinkSync(path, link)
  const isRoot = process.getuid?.() === 0
  if (isRoot) chownSync(path, 65534, 65534)
  else skipped(1, 'only root writes the files of others')
  await writePrivateFile(link, 'new', { replace: true })
  assert.ok(lstatSync(link).isSymbolicLink())
  assert.is(readFileSync(path, 'utf8'), 'new')
  if (isRoot) assert.is(statSync(path).uid, 65534)
})

test('the next writer removes a partial file that a killed process left', async () => {
  const keys = freshFolder()
  const command = `
    import fs from 'node:fs/promises'
    import { syncBuiltinESMExports } from 'node:module'
    fs.link = () => process.kill(process.pid, 'SIGKILL')
    syncBuiltinESMExports()
    const { writePrivateFile } = await import('./src/lib/system/private-files.ts')
    await writePrivateFile(process.argv[1], 'a secret')`
  spawnSync(process.execPath, ['--import', 'tsx', '--input-type=module', '-e', command, join(keys, 'k.json')], {
    cwd: ROOT,
  })
  const [left = ''] = readdirSync(keys)
  assert.match(left, /^\.k\.json\./)
  await writePrivateFile(join(keys, 'just-now.json'), 'x')
  assert.equal(readdirSync(keys), [left, 'just-now.json'])
  utimesSync(join(keys, left), new Date(0), new Date(0))
  await writePrivateFile(join(keys, 'later.json'), 'x')
  assert.equal(readdirSync(keys), ['just-now.json', 'later.json'])
})

test('if two writers create the same key concurrently, exactly one succeeds', async () => {
  const path = join(freshFolder(), 'k.json')
  const keys = Array.from({ length: 8 }, () => newKey())
  const outcomes = await Promise.allSettled(keys.map((key) => writeKeyFile(path, insecureKey(key))))
  const winner = outcomes.findIndex((outcome) => outcome.status === 'fulfilled')
  assert.is(outcomes.filter((outcome) => outcome.status === 'fulfilled').length, 1)
  assert.equal(await openKeyFile(path, crypto), keys[winner])
})

test('a key that other users could read is rejected, with the chmod command that fixes it', async () => {
  const keys = freshFolder()
  const path = join(keys, 'k.json')
  await writeKeyFile(path, insecureKey(newKey()))
  for (const mode of [0o640, 0o604, 0o622, 0o644]) {
    chmodSync(path, mode)
    await refusal(
      readKeyFile(path),
      'BAD_INPUT',
      /accessible to other users \(mode 06\d\d\); restrict it with: chmod 600 .*k\.json$/,
    )
  }
  chmodSync(path, 0o400)
  await readKeyFile(path)
  for (const mode of [0o755, 0o750, 0o701]) {
    chmodSync(keys, mode)
    await refusal(new Keyring(keys).list(), 'BAD_INPUT', /chmod 700 /)
    await refusal(makePrivateFolder(keys), 'BAD_INPUT', /chmod 700 /)
  }
  await refusal(readPrivateFile(join(keys, 'none')), 'NOT_FOUND', /does not exist/)
  mkdirSync(join(keys, 'dir'))
  await refusal(readPrivateFile(join(keys, 'dir')), 'BAD_INPUT', /is a folder/)
  writeFileSync(join(keys, 'big'), 'x'.repeat(65537), { mode: 0o600 })
  await refusal(readPrivateFile(join(keys, 'big')), 'BAD_INPUT', /larger than/)
})

test('a keyring finds keys by name and by public key prefix', async () => {
  const ring = new Keyring(join(freshFolder(), 'keys'))
  assert.equal(await ring.names(), [])
  await refusal(ring.find(), 'NOT_FOUND', /musig keys gen/)
  const keys = [newKey(), newKey('client')]
  const names = ['alice', 'bob']
  await ring.add(keys.map((key, i) => ({ file: insecureKey(key), half: publicKeyFile(crypto, key, names[i] ?? '') })))
  assert.equal(await ring.names(), names)
  assert.equal((await ring.find('bob')).publicKey, keys[1]?.publicKey)
  assert.is((await ring.find(toHex(keys[0]?.publicKey ?? new Uint8Array()).slice(0, 8))).name, 'alice')
  await refusal(ring.find(), 'BAD_INPUT', /choose one by its name: alice, bob/)
  await refusal(ring.find('carol'), 'NOT_FOUND', /there are: alice, bob/)
  await refusal(ring.find('../carol'), 'NOT_FOUND', /no key/)
  await refusal(ring.newNames(1, 'alice', 'signer'), 'ALREADY_EXISTS', /alice/)
  await refusal(ring.newNames(1, '../x', 'signer'), 'BAD_INPUT', /not a valid key name/)
  assert.equal(await ring.newNames(2, undefined, 'signer'), ['signer-0', 'signer-1'])
  assert.equal(await ring.newNames(2, 'x', 'signer'), ['x-0', 'x-1'])
})

test('files that are not keys are reported, and do not prevent the use of other keys', async () => {
  const ring = new Keyring(freshFolder())
  const keys = [newKey(), newKey()]
  await ring.add(keys.slice(0, 1).map((key) => ({ file: insecureKey(key), half: publicKeyFile(crypto, key, 'alice') })))
  const put = (name: string, text: string, mode = 0o600) => writeFileSync(join(ring.folder, name), text, { mode })
  put('deposit_data-1.json', '[{"pubkey":"aa","amount":32000000000}]', 0o444)
  put('empty.json', '')
  put('._alice.json', 'what macOS leaves behind')
  const prefix = toHex(keys[0]?.publicKey ?? new Uint8Array()).slice(0, 8)
  for (const wanted of ['alice', prefix, undefined]) assert.is((await ring.find(wanted)).name, 'alice')
  await refusal(ring.find('empty'), 'BAD_INPUT', /empty\.json is not a key file: it is empty/)
  const other = keyFileText(insecureKey(keys[1] as OpenKey))
  put('my key (1).json', other)
  put('bob.json', other, 0o644)
  const { keys: listed, skipped } = await ring.list()
  assert.equal(
    listed.map(({ name }) => name),
    ['alice'],
  )
  assert.equal(
    skipped.map(({ file }) => file.slice(ring.folder.length + 1)),
    ['bob.json', 'deposit_data-1.json', 'empty.json', 'my key (1).json'],
  )
  for (const { file, reason } of skipped)
    assert.ok(reason.includes(file) || reason.includes('“my key (1)” is not a valid key name'), reason)
  // The invalid file may be the key that the user means.
  await refusal(ring.find(), 'BAD_INPUT', /there are 3 keys; choose one by its name: alice, bob, my key \(1\)/)
})

test('either all new keys are written or none', async () => {
  const ring = new Keyring(join(freshFolder(), 'keys'))
  const put = (names: string[]) =>
    ring.add(
      names
        .map(() => newKey())
        .map((key, i) => ({ file: insecureKey(key), half: publicKeyFile(crypto, key, names[i] ?? '') })),
    )
  await put(['b'])
  const before = readdirSync(ring.folder)
  await refusal(put(['a', 'b']), 'ALREADY_EXISTS', /b\.json/)
  assert.equal(readdirSync(ring.folder), before)
})

test('a public key file contains what a manifest needs, and is validated', async () => {
  const key = openSecret('signer', deriveMaster(new Uint8Array(32).fill(7)), crypto)
  const half = publicKeyFile(crypto, key, 'alice', 'eu')
  assert.ok(half.kind === 'signer')
  assert.equal(readPublicKey(publicKeyJson(half)), half)
  assert.is(checkPublicKey(crypto, half), undefined)
  const other = publicKeyFile(crypto, newKey(), 'bob')
  assert.ok(other.kind === 'signer')
  assert.match(checkPublicKey(crypto, { ...half, proof: other.proof }) ?? '', /proof of possession/)
  assert.match(checkPublicKey(crypto, { ...half, linkKey: other.linkKey }) ?? '', /link key/)
  const infinity = Uint8Array.from([0xc0, ...new Array<number>(47).fill(0)])
  assert.match(checkPublicKey(crypto, { ...half, publicKey: infinity }) ?? '', /infinity/)
  assert.not.match(JSON.stringify(publicKeyJson(half)), new RegExp(toHex(key.secretKey)))
})

test.run()
