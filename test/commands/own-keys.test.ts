// runs in CI
/** `keys gen` without a terminal, and a local cluster that runs with the user's keys. */
import { chmodSync, existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../src/lib/base/bytes.js'
import { randomSecretKey } from '../../src/lib/node/keys/key-derivation.js'
import { Keyring, publicKeyFile } from '../../src/lib/node/keys/keyring.js'
import { encryptKey, openSecret } from '../../src/lib/node/keys/keystore.js'
import { loadCrypto } from '../../src/lib/system/crypto/load-crypto.js'
import { openClientKey } from '../../src/lib/tools/cluster/home-folder.js'
import { Bench, jsonOf } from './musig.js'

const PASSPHRASE = 'the passphrase of alice'
const bench = new Bench()
const keys = join(bench.folder, 'my keys')
const clusterFolder = join(bench.home, 'clusters', 'default')
const clusterPassphrase = join(bench.home, 'passphrases', 'cluster-default')
const passphraseFlag = ['--passphrase-file', bench.file('alice.txt', PASSPHRASE)]
/** The secret keys and passphrases, which must appear in no output and in no file of the cluster. */
const secrets = [PASSPHRASE]
let generatedFile = ''

test.after(async () => {
  await bench.here(['cluster', 'down'])
  bench.remove()
})

async function musig(...args: string[]): Promise<Record<string, unknown>> {
  const outcome = await bench.here([...args, '--json'])
  assert.is(outcome.code, 0, `musig ${args.join(' ')}: ${outcome.stdout}${outcome.stderr}`)
  return jsonOf(outcome)
}

function contentOf(folder: string): string {
  const paths = readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((name) => join(folder, name))
  const files = paths.sort().filter((path) => statSync(path).isFile())
  return files.map((path) => readFileSync(path, 'latin1')).join('\n')
}

test('without a terminal, keys gen encrypts with a private passphrase outside the keys’ folder', async () => {
  const { code, stdout, stderr } = await bench.here(['keys', 'gen', '--out', keys])
  assert.is(code, 0, stderr)
  assert.match(stdout, `Next: musig cluster up --keys '${keys}'\n`)
  generatedFile = /apart from the keys: (.*)/.exec(stderr)?.[1] ?? ''
  assert.ok(generatedFile.startsWith(join(bench.home, 'passphrases')), stderr)
  assert.is(statSync(generatedFile).mode & 0o777, 0o600)
  secrets.push(readFileSync(generatedFile, 'utf8').trim())
  const exported = join(bench.folder, 'exported.json')
  await musig('keys', 'export', 'signer-0', '--keys', keys, '--insecure', '--out', exported)
  secrets.push((JSON.parse(readFileSync(exported, 'utf8')) as { secretKey: string }).secretKey)
  for (const secret of secrets) assert.not.ok(contentOf(keys).includes(secret))
})

test('a later key of the folder shares that passphrase, which the library finds too', async () => {
  const made = await musig('keys', 'gen', '--kind', 'client', '--out', keys)
  assert.is(made['passphraseFile'], generatedFile)
  const { publicKey } = await openClientKey(join(keys, 'client-0.json'), { home: bench.home })
  assert.match(JSON.stringify(made), toHex(publicKey))
})

test('a folder whose keys cannot be used creates nothing', async () => {
  const crypto = loadCrypto()
  const alice = openSecret('signer', randomSecretKey(), crypto)
  const kdf = { function: 'pbkdf2', params: { dklen: 32, c: 1, prf: 'hmac-sha256', salt: '00' } } as const
  const file = await encryptKey(alice, PASSPHRASE, { kdf })
  await new Keyring(keys).add([{ file, half: publicKeyFile(crypto, alice, 'alice') }])
  secrets.push(toHex(alice.secretKey))
  const up = ['cluster', 'up', '--keys']
  await bench.refused([...up, keys], 2, 'BAD_INPUT', /no terminal/)
  await bench.refused(
    [...up, keys, '--passphrase-file', bench.file('wrong', 'wrong')],
    2,
    'BAD_INPUT',
    /wrong passphrase/,
  )
  await bench.refused([...up, `${keys}-typo`], 2, 'NOT_FOUND', /no signer’s key/)
  await bench.refused([...up, join(clusterFolder, 'keys')], 2, 'BAD_INPUT', /would be removed/)
  chmodSync(join(keys, 'alice.json'), 0o644)
  await bench.refused([...up, keys, ...passphraseFlag], 2, 'BAD_INPUT', /chmod 600/)
  chmodSync(join(keys, 'alice.json'), 0o600)
  assert.not.ok(existsSync(clusterFolder) || existsSync(clusterPassphrase))
})

test('a cluster uses the keys, restarts and reconfigures unattended, and never reveals or removes them', async () => {
  const before = contentOf(keys)
  const up = ['cluster', 'up', '-n', '3', '--pack', '3', '--keys', keys]
  const own = (await musig(...up, ...passphraseFlag))['ownKeys'] as { signer: number; key: string }[]
  assert.equal(own.map(({ key }) => key).sort(), ['alice', 'signer-0'])
  assert.match(bench.printed, /Warning: signers cannot ask for your passphrase/)
  const manifest = readFileSync(join(clusterFolder, 'manifest.json'), 'utf8')
  for (const { publicKey, kind } of (await new Keyring(keys).list()).keys)
    assert.is(manifest.includes(toHex(publicKey)), kind === 'signer')
  secrets.push(readFileSync(clusterPassphrase, 'utf8').trim())
  await musig('cluster', 'down')
  await musig(...up)
  // The third signer has the only unencrypted key, so a quorum of approvals needs an encrypted one.
  await musig('cluster', 'replace', String(own[0]?.signer))
  await musig('cluster', 'down')
  const visible = contentOf(clusterFolder) + bench.printed
  for (const secret of secrets) assert.not.ok(visible.includes(secret))
  await musig('keys', 'gen', '--insecure')
  await bench.refused(['cluster', 'up', '--keys', join(bench.home, 'keys')], 2, 'BAD_INPUT', /has none of the keys/)
  await musig('cluster', 'rm')
  assert.equal([contentOf(keys), existsSync(generatedFile), existsSync(clusterPassphrase)], [before, true, false])
})

test('deploy finds a generated passphrase, and keeps the key encrypted', async () => {
  const [archive, out] = [join(bench.folder, 'bank'), join(bench.folder, 'deployed')]
  await musig('manifest', 'create', 'bank', `${join(keys, 'signer-0.pub.json')}=wss://a.example:7000`, '--out', archive)
  await musig('deploy', 'systemd', join(archive, 'bank.cluster.tar'), '--keys', keys, '--out', out)
  assert.match(contentOf(out), '"kdf"')
  assert.not.match(contentOf(out), '"secretKey"')
})

test('after keys passwd, a key needs its new passphrase', async () => {
  await musig('keys', 'passwd', 'signer-0', '--keys', keys, '--new-passphrase-file', passphraseFlag[1] ?? '')
  await bench.refused(['sign', 'hello', '--key', 'signer-0', '--keys', keys], 2, 'BAD_INPUT', /no terminal/)
})

test.run()
