// time limit: 300 s
// runs in CI
/**
 * `musig keys` and `musig sign`: their files, output, exit codes and errors. No secret is ever
 * shown.
 */
import { chmodSync, existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { noble } from '../../src/lib/base/bls/noble-backend.js'
import { fromHex, toHex } from '../../src/lib/base/bytes.js'
import { derivePath, mnemonicSeed, signerPath } from '../../src/lib/node/keys/key-derivation.js'
import { publicKeyFile, readPublicKey } from '../../src/lib/node/keys/keyring.js'
import { encryptKey, keyFileText, type OpenKey, openKeyFile, openSecret } from '../../src/lib/node/keys/keystore.js'
import { loadCrypto } from '../../src/lib/system/crypto/load-crypto.js'
import { isLongRun, longTest } from '../long-run.js'
import { Bench, jsonOf, type Outcome } from './musig.js'

const crypto = loadCrypto()
const bench = new Bench()
const PASSPHRASE = 'correct horse battery staple'
const passphraseFile = bench.file('passphrase', `${PASSPHRASE}\n`)
const MNEMONIC = 'abandon abandon abandon abandon abandon abandon abandon abandon abandon abandon abandon about'
/** The names of two keys that only the long run creates. */
const PAIR = isLongRun ? ['pair-0', 'pair-1'] : []
test.after(() => bench.remove())

longTest('a passphrase can be read from stdin', async () => {
  const args = ['keys', 'gen', '--name', 'piped', '--out', join(bench.folder, 'piped'), '--passphrase-file', '-']
  assert.match((await bench.process(args, { input: 'short\n' })).stderr, /the passphrase is too short/)
  const { code, stderr } = await bench.process(args, { input: `${PASSPHRASE}\r\nmore` })
  assert.is(code, 0, stderr)
  const key = await openKeyFile(join(bench.folder, 'piped', 'piped.json'), crypto, async () => PASSPHRASE)
  assert.is(key.kind, 'signer')
})

/** Decrypting a key takes a second and 256 MiB, so decrypted keys are cached. */
const opened = new Map<string, OpenKey>()
async function open(file: string): Promise<OpenKey> {
  const key = opened.get(file) ?? (await openKeyFile(file, crypto, async () => PASSPHRASE))
  opened.set(file, key)
  return key
}

/** Keystore parameters that make decryption very cheap. */
const QUICK = { function: 'scrypt', params: { dklen: 32, n: 16, r: 8, p: 1, salt: 'ab'.repeat(32) } } as const
const quickText = async (key: OpenKey) => keyFileText(await encryptKey(key, PASSPHRASE, { kdf: QUICK }))

interface KeyDocument {
  name: string
  kind: string
  publicKey: string
  linkKey?: string
  proof?: string
  file: string
  insecure: boolean
}

function keysOf(outcome: Outcome): KeyDocument[] {
  assert.is(outcome.code, 0, outcome.stderr)
  const { schema, keys } = jsonOf(outcome)
  assert.is(schema, 1)
  return keys as KeyDocument[]
}

type Refusal = [args: string[], exitCode: number, code: string, reason: RegExp]

async function refused(...refusals: Refusal[]): Promise<void> {
  for (const refusal of refusals) await bench.refused(...refusal)
}

test('gen: creates an encrypted signer key that decrypts, with a valid proof of possession', async () => {
  const [key, ...others] = keysOf(
    await bench.musig([
      'keys',
      'gen',
      '--name',
      'alice',
      '--region',
      'eu',
      '--passphrase-file',
      passphraseFile,
      '--json',
    ]),
  )
  assert.is(others.length, 0)
  assert.ok(key?.name === 'alice' && key.kind === 'signer' && key.insecure === false && key.proof)
  assert.is(key.file, join(bench.home, 'keys', 'alice.json'))
  assert.is(statSync(key.file).mode & 0o777, 0o600)
  assert.is(statSync(join(bench.home, 'keys')).mode & 0o777, 0o700)
  const alice = await open(key.file)
  assert.ok(alice.kind === 'signer')
  assert.is(toHex(alice.publicKey), key.publicKey)
  assert.is(toHex(alice.linkKey), key.linkKey)
  const half = readPublicKey(JSON.parse(readFileSync(join(bench.home, 'keys', 'alice.pub.json'), 'utf8')))
  assert.equal(half, publicKeyFile(crypto, alice, 'alice', 'eu'))
  assert.is((await bench.musig(['verify', 'pop', '--pubkey', key.publicKey, '--proof', key.proof])).code, 0)
  // Use a cheap keystore from here on, because the later tests are not about the cost of
  // decryption.
  writeFileSync(key.file, await quickText(alice))
})

longTest('gen: several at once, by MUSIG_PASSPHRASE_FILE, with progress on stderr', async () => {
  const outcome = await bench.process(['keys', 'gen', '-n', '2', '--name', 'pair'], {
    env: { MUSIG_PASSPHRASE_FILE: passphraseFile },
  })
  assert.is(outcome.code, 0, outcome.stderr)
  assert.match(outcome.stdout, /^pair-0 +signer +[0-9a-f]{96}$/m)
  assert.match(outcome.stdout, /^pair-1 +signer +[0-9a-f]{96}$/m)
  assert.match(outcome.stderr, /Encrypt 2 keys/)
  for (const name of PAIR) await open(join(bench.home, 'keys', `${name}.json`))
})

test('gen: unencrypted keys are marked, cause a warning, and are written to --out', async () => {
  const out = join(bench.folder, 'throw-away')
  const outcome = await bench.musig(['keys', 'gen', '-n', '3', '--insecure', '--out', out, '--json'])
  const keys = keysOf(outcome)
  assert.match(outcome.stderr, /^Warning: .*not encrypted/)
  assert.equal(
    keys.map((key) => key.name),
    ['signer-0', 'signer-1', 'signer-2'],
  )
  for (const key of keys) {
    const text = readFileSync(key.file, 'utf8')
    assert.is((JSON.parse(text) as { insecure: boolean }).insecure, true)
    assert.is(statSync(key.file).mode & 0o777, 0o600)
    assert.is(toHex((await openKeyFile(key.file, crypto)).publicKey), key.publicKey)
  }
  const again = keysOf(await bench.musig(['keys', 'gen', '--insecure', '--out', out, '--json']))
  assert.is(again[0]?.name, 'signer-3')
})

test('gen: from a mnemonic, the keys of EIP-2334', async () => {
  const words = bench.file('words', `${MNEMONIC}\n`)
  const args = ['keys', 'gen', '-n', '2', '--name', 'derived', '--insecure', '--json']
  const keys = keysOf(await bench.musig([...args, '--mnemonic-file', words, '--index', '5']))
  const seed = await mnemonicSeed(MNEMONIC)
  for (const [i, key] of keys.entries())
    assert.is(key.publicKey, toHex(crypto.bls.publicKey(derivePath(seed, signerPath(5 + i)))))
  await refused([
    ['keys', 'gen', '-n', '2', '--mnemonic-file', words, '--index', '4', '--insecure'],
    2,
    'ALREADY_EXISTS',
    /index 5 is already stored as “derived-0” .* give --index 7$/,
  ])
  const lost = join(bench.folder, 'lost-words')
  await refused([
    ['keys', 'gen', '--insecure', '--name', 'far', '--region', 'x'.repeat(65)],
    2,
    'BAD_INPUT',
    /longer than 64 bytes/,
  ])
  await refused([
    ['keys', 'gen', '--name', 'derived', '-n', '2', '--index', '4294967295', '--new-mnemonic', lost, '--insecure'],
    2,
    'ALREADY_EXISTS',
    /derived-0/,
  ])
  await refused([
    ['keys', 'gen', '--name', 'edge', '-n', '2', '--index', '4294967295', '--new-mnemonic', lost, '--insecure'],
    2,
    'BAD_INPUT',
    /not a valid child key index/,
  ])
  assert.not.ok(existsSync(lost))
  const fresh = join(bench.folder, 'fresh-words')
  const [made] = keysOf(
    await bench.musig(['keys', 'gen', '--name', 'fresh', '--insecure', '--json', '--new-mnemonic', fresh]),
  )
  assert.is(statSync(fresh).mode & 0o777, 0o600)
  assert.is(
    made?.publicKey,
    toHex(crypto.bls.publicKey(derivePath(await mnemonicSeed(readFileSync(fresh, 'utf8')), signerPath(0)))),
  )
  await refused([
    ['keys', 'gen', '--mnemonic', '--insecure'],
    2,
    'BAD_INPUT',
    /no terminal to ask on: give --mnemonic-file/,
  ])
  await refused([
    ['keys', 'gen', '--mnemonic-file', bench.file('bad-words', 'zebra zebra'), '--insecure'],
    2,
    'BAD_INPUT',
    /mnemonic of 2 words is invalid/,
  ])
  await refused(
    [
      ['keys', 'gen', '--mnemonic-file', words, '--insecure', '--kind', 'client'],
      2,
      'BAD_INPUT',
      /client keys are not derived/,
    ],
    [['keys', 'gen', '--new-mnemonic', fresh, '--insecure'], 2, 'ALREADY_EXISTS', /nothing was overwritten/],
  )
})

test('gen: a client key', async () => {
  const [key] = keysOf(
    await bench.musig([
      'keys',
      'gen',
      '--kind',
      'client',
      '--name',
      'bank',
      ...(isLongRun ? ['--passphrase-file', passphraseFile] : ['--insecure']),
      '--json',
    ]),
  )
  assert.is(key?.kind, 'client')
  assert.is(key?.publicKey.length, 64)
  assert.is(key?.proof, undefined)
  const bank = await open(key?.file ?? '')
  assert.is(toHex(bank.publicKey), key?.publicKey)
  writeFileSync(key?.file ?? '', await quickText(bank))
  await refused(
    [['sign', 'x', '--key', 'bank'], 2, 'BAD_INPUT', /client’s key/],
    [['keys', 'prove', 'bank'], 2, 'BAD_INPUT', /only signers prove/],
  )
})

test('gen: invalid options leave no files behind', async () => {
  const before = readdirSync(join(bench.home, 'keys'))
  await refused(
    [['keys', 'gen', '--name', 'alice', '--insecure'], 2, 'ALREADY_EXISTS', /“alice”/],
    [['keys', 'gen', '--name', '../up', '--insecure'], 2, 'BAD_INPUT', /not a valid key name/],
    [['keys', 'gen', '-n', '0', '--insecure'], 2, 'BAD_INPUT', /0/],
    [['keys', 'gen', '--kind', 'peer'], 2, 'BAD_INPUT', /peer/],
    [['keys', 'gen', '--out', bench.home], 2, 'BAD_INPUT', /would be stored with the keys/],
    [['keys', 'gen', '--passphrase-file', bench.file('short', 'short\n')], 2, 'BAD_INPUT', /too short/],
    [['keys', 'gen', '--passphrase-file', bench.file('open', PASSPHRASE, 0o644)], 2, 'BAD_INPUT', /chmod 600/],
  )
  assert.equal(readdirSync(join(bench.home, 'keys')), before)
})

test('an error in text mode is one line on stderr and nothing on stdout', async () => {
  const outcome = await bench.musig(['keys', 'show', 'nobody'])
  assert.is(outcome.code, 2)
  assert.is(outcome.stdout, '')
  assert.match(outcome.stderr, /^Error: no key “nobody” in .*\n$/)
})

test('list and show print only public data', async () => {
  const names = ['alice', 'bank', 'derived-0', 'derived-1', 'fresh', ...PAIR]
  const keys = keysOf(await bench.musig(['keys', 'list', '--json']))
  assert.equal(
    keys.map((key) => key.name),
    names,
  )
  const listed = await bench.musig(['keys', 'list'])
  for (const name of names) assert.match(listed.stdout, new RegExp(`^${name} `, 'm'))
  const shown = jsonOf(await bench.musig(['keys', 'show', keys[0]?.publicKey.slice(0, 10) ?? '', '--json']))
  assert.is(shown.name, 'alice')
  assert.is(shown.schema, 1)
  assert.equal(
    Object.keys(shown).sort(),
    ['file', 'insecure', 'kind', 'linkKey', 'linkSignature', 'name', 'proof', 'publicKey', 'region', 'schema'].sort(),
  )
  assert.match((await bench.musig(['keys', 'show', 'derived-0'])).stdout, /insecure +true/)
  await refused([['keys', 'show', 'nobody'], 2, 'NOT_FOUND', /no key “nobody”.*there are: alice, bank/])
  const none = await bench.musig(['keys', 'list', '--home', join(bench.folder, 'other-home')])
  assert.is(none.code, 0)
  assert.match(none.stdout, /musig keys gen/)
})

test('permissive file modes are rejected, and the error gives the chmod command', async () => {
  const folder = join(bench.home, 'keys')
  const file = join(folder, 'fresh.json')
  chmodSync(file, 0o644)
  await refused([['sign', 'x', '--key', 'fresh'], 2, 'BAD_INPUT', /chmod 600 .*fresh\.json/])
  chmodSync(file, 0o600)
  chmodSync(folder, 0o755)
  await refused([['keys', 'list'], 2, 'BAD_INPUT', /chmod 700 .*keys/])
  chmodSync(folder, 0o700)
  chmodSync(bench.home, 0o755)
  await refused([['keys', 'list'], 2, 'BAD_INPUT', /chmod 700 .*home/])
  chmodSync(bench.home, 0o700)
})

test('export and import handle the public key and the keystore, and never print an unencrypted secret', async () => {
  const half = jsonOf(await bench.musig(['keys', 'export', 'alice']))
  assert.is(half.kind, 'signer')
  const locked = await bench.musig(['keys', 'export', 'alice', '--keystore'])
  assert.is(locked.code, 0)
  assert.equal(JSON.parse(locked.stdout), JSON.parse(readFileSync(join(bench.home, 'keys', 'alice.json'), 'utf8')))
  const out = join(bench.folder, 'derived-keystore.json')
  assert.is(
    (
      await bench.musig([
        'keys',
        'export',
        'derived-0',
        '--keystore',
        '--out',
        out,
        '--passphrase-file',
        passphraseFile,
      ])
    ).code,
    0,
  )
  assert.is(statSync(out).mode & 0o777, 0o600)
  const other = join(bench.folder, 'imported')
  const imported = jsonOf(
    await bench.musig([
      'keys',
      'import',
      out,
      '--name',
      'again',
      '--keys',
      other,
      '--passphrase-file',
      passphraseFile,
      '--json',
    ]),
  )
  const shown = jsonOf(await bench.musig(['keys', 'show', 'derived-0', '--json']))
  assert.is(imported.publicKey, shown.publicKey)
  assert.is(imported.insecure, false)
  // The public keys are equal, so the secrets are too. This saves a decryption in the last test.
  if (!isLongRun) opened.set(join(other, 'again.json'), await open(join(bench.home, 'keys', 'derived-0.json')))
  const plain = join(bench.folder, 'plain.json')
  const exported = await bench.musig([
    'keys',
    'export',
    'alice',
    '--insecure',
    '--out',
    plain,
    '--passphrase-file',
    passphraseFile,
  ])
  assert.is(exported.code, 0, exported.stderr)
  assert.match(exported.stderr, /not encrypted/)
  assert.is(toHex((await openKeyFile(plain, crypto)).publicKey), half.publicKey)
  await refused(
    [['keys', 'export', 'alice', '--insecure'], 2, 'BAD_INPUT', /--out/],
    [['keys', 'export', 'alice', '--out', plain], 2, 'ALREADY_EXISTS', /nothing was overwritten/],
  )
  const again = await bench.musig([
    'keys',
    'export',
    'alice',
    '--insecure',
    '--out',
    plain,
    '--passphrase-file',
    passphraseFile,
  ])
  assert.match(again.stderr, /^Error: [^\n]*\n$/, 'nobody is warned of a file that was not written')
  chmodSync(plain, 0o644)
  await refused([['keys', 'import', plain, '--keys', other], 2, 'BAD_INPUT', /chmod 600/])
  chmodSync(plain, 0o600)
  assert.is((await bench.musig(['keys', 'import', plain, '--keys', other])).code, 0)
})

test('import: wrong passphrases, damaged files and excessive costs are rejected; a keystore of another tool is accepted', async () => {
  const key = openSecret('signer', fromHex('0000000000000000000000000000000000000000000000000000000000000539'), crypto)
  const { pubkey: _, ...foreign } = JSON.parse(await quickText(key))
  const file = bench.file('foreign.json', JSON.stringify(foreign), 0o644)
  const imported = jsonOf(
    await bench.musig(['keys', 'import', file, '--name', 'foreign', '--passphrase-file', passphraseFile, '--json']),
  )
  assert.is(imported.publicKey, toHex(key.publicKey))
  assert.is(
    (JSON.parse(readFileSync(String(imported.file), 'utf8')) as { pubkey: string }).pubkey,
    toHex(key.publicKey),
  )
  await refused(
    [
      ['keys', 'import', file, '--passphrase-file', bench.file('wrong', 'another passphrase')],
      2,
      'BAD_INPUT',
      /wrong passphrase/,
    ],
    [['keys', 'import', file], 2, 'BAD_INPUT', /no terminal/],
    [['keys', 'import', bench.file('junk.json', '{"version":4}')], 2, 'BAD_INPUT', /not a key file/],
    [
      [
        'keys',
        'import',
        bench.file('cut.json', JSON.stringify({ ...foreign, crypto: { ...foreign.crypto, checksum: undefined } })),
      ],
      2,
      'BAD_INPUT',
      /its checksum is missing/,
    ],
  )
  const costly = {
    ...foreign,
    crypto: { ...foreign.crypto, kdf: { ...foreign.crypto.kdf, params: { ...QUICK.params, n: 2 ** 30 } } },
  }
  await refused([
    ['keys', 'import', bench.file('costly.json', JSON.stringify(costly)), '--passphrase-file', passphraseFile],
    2,
    'BAD_INPUT',
    /bytes of memory/,
  ])
})

longTest('a keystore and a mnemonic can be read from stdin', async () => {
  const key = openSecret('signer', fromHex('0000000000000000000000000000000000000000000000000000000000000539'), crypto)
  const folder = join(bench.folder, 'from-stdin')
  const imported = await bench.process(
    ['keys', 'import', '-', '--keys', folder, '--passphrase-file', passphraseFile, '--json'],
    { input: await quickText(key) },
  )
  assert.is(jsonOf(imported).publicKey, toHex(key.publicKey))
  const args = ['keys', 'gen', '--insecure', '--out', folder, '--mnemonic-file', '-', '--json']
  const [derived] = keysOf(await bench.process(args, { input: `\ufeff${MNEMONIC}\r\n` }))
  assert.is(derived?.publicKey, toHex(crypto.bls.publicKey(derivePath(await mnemonicSeed(MNEMONIC), signerPath(0)))))
})

test('list: a file that is not a key is named, and the other keys are listed', async () => {
  const stray = join(bench.home, 'keys', 'deposit_data-1700000000.json')
  writeFileSync(stray, '[{"pubkey":"aa","amount":32000000000}]', { mode: 0o600 })
  const outcome = await bench.musig(['keys', 'list', '--json'])
  assert.ok(keysOf(outcome).some((key) => key.name === 'alice'))
  assert.equal(jsonOf(outcome)['skipped'], [
    { file: stray, reason: `${stray} is not a key file: it is deposit data, which holds no key` },
  ])
  assert.match(outcome.stderr, /^Warning: .*deposit_data-1700000000\.json is not a key file/)
  rmSync(stray)
})

test('passwd: changes the passphrase and keeps the key', async () => {
  const path = join(bench.home, 'keys', 'locked.json')
  const key = openSecret('signer', fromHex('02'.repeat(32)), crypto)
  // Encrypt the key as earlier versions did when the passphrase file had a byte-order mark.
  writeFileSync(
    path,
    keyFileText(await encryptKey(key, `\ufeff${PASSPHRASE}`, { kdf: QUICK, path: 'm/12381/3600/0/0/0' })),
    { mode: 0o600 },
  )
  const marked = bench.file('marked', `\ufeff${PASSPHRASE}\r\n`)
  await refused([
    [
      'keys',
      'passwd',
      path,
      '--passphrase-file',
      bench.file('other', 'another passphrase'),
      '--new-passphrase-file',
      marked,
    ],
    2,
    'BAD_INPUT',
    /wrong passphrase/,
  ])
  const signed = await bench.musig(['sign', 'x', '--key', 'locked', '--passphrase-file', marked])
  const [, command = ''] = /^Warning: .*: musig (keys passwd .*)\n$/.exec(signed.stderr) ?? []
  const changed = await bench.musig([...command.split(' '), '--new-passphrase-file', marked])
  assert.is(changed.code, 0, changed.stderr)
  assert.is(changed.stderr, '')
  assert.equal(await openKeyFile(path, crypto, async () => PASSPHRASE), key)
  assert.is((JSON.parse(readFileSync(path, 'utf8')) as { path: string }).path, 'm/12381/3600/0/0/0')
  await refused(
    [['keys', 'passwd', 'fresh'], 2, 'BAD_INPUT', /no terminal/],
    [
      ['keys', 'passwd', 'fresh', '--new-passphrase-file', bench.file('latin1', '')],
      2,
      'BAD_INPUT',
      /first line .* is empty/,
    ],
  )
  rmSync(path)
})

test('passwd: of two commands at once, only the one whose passphrase is set succeeds', async () => {
  const path = join(bench.folder, 'contended.json')
  const key = openSecret('signer', fromHex('03'.repeat(32)), crypto)
  writeFileSync(path, keyFileText(await encryptKey(key, PASSPHRASE, { kdf: QUICK })), { mode: 0o600 })
  const old = bench.file('old-passphrase', PASSPHRASE)
  const phrases = ['the first new passphrase', 'the second new passphrase']
  const results = await Promise.all(
    phrases.map((phrase, i) =>
      bench.process([
        'keys',
        'passwd',
        path,
        '--passphrase-file',
        old,
        '--new-passphrase-file',
        bench.file(`new-${i}`, phrase),
      ]),
    ),
  )
  const [set = '', ...others] = phrases.filter((_, i) => results[i]?.code === 0)
  assert.equal(others, [])
  assert.equal(await openKeyFile(path, crypto, async () => set), key)
})

test('prove: prints the stored proof, or a new one', async () => {
  const kept = await bench.musig(['keys', 'prove', 'fresh', '--json'])
  const proof = jsonOf(kept)
  assert.is((await bench.musig(['verify', 'pop', '-'], { input: kept.stdout })).code, 0)
  const path = join(bench.home, 'keys', 'fresh.pub.json')
  writeFileSync(path, readFileSync(path, 'utf8').replace(String(proof.proof), String(proof.linkSignature)))
  assert.is(jsonOf(await bench.musig(['keys', 'prove', 'fresh', '--json'])).proof, proof.proof)
  assert.is(jsonOf(await bench.musig(['keys', 'prove', 'fresh', '--fresh', '--json'])).proof, proof.proof)
  assert.is((JSON.parse(readFileSync(path, 'utf8')) as { proof: string }).proof, proof.proof)
  writeFileSync(path, '{"schema": 1,')
  assert.match((await bench.musig(['keys', 'show', 'fresh'])).stderr, /create it with: musig keys prove fresh/)
  assert.is(jsonOf(await bench.musig(['keys', 'prove', 'fresh', '--json'])).proof, proof.proof)
  assert.is((JSON.parse(readFileSync(path, 'utf8')) as { proof: string }).proof, proof.proof)
})

test('sign: text, hex, files and stdin; noble agrees', async () => {
  const { publicKey } = jsonOf(await bench.musig(['keys', 'show', 'fresh', '--json']))
  const sign = async (args: string[], message: Uint8Array, input = '') => {
    const outcome = await bench.musig(['sign', ...args, '--key', 'fresh'], { input })
    assert.is(outcome.code, 0, outcome.stderr)
    const signature = fromHex(outcome.stdout.trim())
    assert.ok(noble.verify([{ message, publicKeys: [fromHex(String(publicKey))] }], signature), args.join(' '))
    return outcome
  }
  await sign(['hello'], Buffer.from('hello'))
  await sign(['0xDEADbeef'], fromHex('deadbeef'))
  await sign(['deadbeef', '--hex'], fromHex('deadbeef'))
  await sign(['deadbeef'], Buffer.from('deadbeef'))
  await sign([bench.file('message', 'a\nb'), '--file'], Buffer.from('a\nb'))
  await sign(['-', '--file'], Buffer.from('from stdin'), 'from stdin')
  const warned = await sign(['ab'.repeat(32), '--hex'], fromHex('ab'.repeat(32)))
  assert.match(warned.stderr, /^Warning: the message has 32 bytes/)
  const document = jsonOf(
    await bench.musig(['sign', 'hello', '--key', 'alice', '--passphrase-file', passphraseFile, '--json']),
  )
  assert.equal(Object.keys(document), ['schema', 'key', 'publicKeys', 'messages', 'signature'])
  assert.equal(document.messages, ['0x68656c6c6f'])
  await refused(
    [['sign', 'xyz', '--hex', '--key', 'fresh'], 2, 'BAD_INPUT', /not hex/],
    [['sign', join(bench.folder, 'gone'), '--file', '--key', 'fresh'], 2, 'BAD_INPUT', /gone/],
    [['sign', 'x', '--hex', '--file', '--key', 'fresh'], 2, 'BAD_INPUT', /--hex|--file/],
    [['sign', 'x', '--key', 'alice'], 2, 'BAD_INPUT', /no terminal/],
  )
})

test('aggregate: checks every key and warns of the risk', async () => {
  const keys = keysOf(await bench.musig(['keys', 'list', '--json', '--keys', join(bench.folder, 'throw-away')]))
  const [a, b] = keys.map((key) => key.publicKey)
  assert.ok(a && b)
  const outcome = await bench.musig(['keys', 'aggregate', a, `0x${b}`])
  assert.is(outcome.code, 0, outcome.stderr)
  assert.match(outcome.stderr, /safe only if the proof of possession/)
  const message = Buffer.from('m')
  const secrets = await Promise.all(keys.slice(0, 2).map((key) => openKeyFile(key.file, crypto)))
  const sum = crypto.bls.aggregate(secrets.map((key) => crypto.bls.sign(key.secretKey, message)))
  assert.ok(noble.verify([{ message, publicKeys: [fromHex(outcome.stdout.trim())] }], sum ?? new Uint8Array()))
  const halves = await Promise.all(
    keys
      .slice(0, 2)
      .map(async (key) =>
        jsonOf(await bench.musig(['keys', 'prove', key.name, '--json', '--keys', join(bench.folder, 'throw-away')])),
      ),
  )
  const proofs = halves.map((half) => String(half.proof))
  const proved = await bench.musig([
    'keys',
    'aggregate',
    a,
    b,
    '--json',
    ...proofs.flatMap((proof) => ['--proof', proof]),
  ])
  assert.equal(jsonOf(proved), { schema: 1, aggregate: outcome.stdout.trim(), publicKeys: [a, b], proofsChecked: true })
  assert.is(proved.stderr, '')
  await refused([
    ['keys', 'aggregate', a, b, ...[...proofs].reverse().flatMap((proof) => ['--proof', proof])],
    1,
    'CHECK_FAILED',
    /possession of public key 0/,
  ])
  await refused(
    [['keys', 'aggregate', a, b, '--proof', proofs[0] ?? ''], 2, 'BAD_INPUT', /1 proofs for 2 keys/],
    [['keys', 'aggregate', a, a], 2, 'BAD_INPUT', /same as public key 0/],
    [['keys', 'aggregate', a, b.slice(2)], 2, 'BAD_INPUT', /public key 1 has 47 bytes/],
    [['keys', 'aggregate', a, `c0${'00'.repeat(47)}`], 2, 'BAD_INPUT', /infinity/],
  )
  const negated = fromHex(a).map((byte, i) => (i === 0 ? byte ^ 0x20 : byte))
  await refused([['keys', 'aggregate', a, toHex(negated)], 2, 'BAD_INPUT', /rogue/])
})

test('no secret was ever printed', async () => {
  const folders = [join(bench.home, 'keys'), join(bench.folder, 'throw-away'), join(bench.folder, 'imported')]
  let searched = 0
  for (const folder of folders.filter((one) => existsSync(one))) {
    for (const name of readdirSync(folder).filter((one) => one.endsWith('.json') && !one.endsWith('.pub.json'))) {
      const key = await open(join(folder, name))
      const secrets = key.kind === 'signer' ? [key.secretKey, key.linkSecretKey] : [key.secretKey]
      for (const secret of secrets) assert.not.ok(bench.printed.includes(toHex(secret)), `${name} was printed`)
      searched++
    }
  }
  assert.ok(searched >= 10 + PAIR.length, `${searched} keys were looked for`)
  assert.not.ok(bench.printed.includes('abandon abandon'))
  assert.not.ok(bench.printed.includes(readFileSync(join(bench.folder, 'fresh-words'), 'utf8').trim()))
})

test.run()
