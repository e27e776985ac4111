// runs in CI
// time limit: 300 s
/** Proofs that disclose sealed values, from real signers to `musig verify proof`. */
import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Sealed } from '../../../src/app.js'
import { sha256Id } from '../../../src/lib/base/hash.js'
import { loadManifest, verifyProof } from '../../../src/pure.js'
import { codeOf, failureOf } from '../notes-kit.js'
import { type CompanyServer, DealsService } from './service.js'

const service = new DealsService()
const at = (path: string) => join(service.home, path)
const NOTE = Buffer.from('12 pallets delivered')
let north: CompanyServer
let ann: Awaited<ReturnType<CompanyServer['signIn']>>
let terms: Sealed
let note: Sealed
let proof: Awaited<ReturnType<typeof ann.prove>>
let genesis: ReturnType<typeof loadManifest>

async function store(id: string, fields: object) {
  assert.is(codeOf(await ann.submit('save', { id, readers: ['@south'], ...fields })), 'ok')
  return ann.prove('deal', ['public', id])
}

async function verify(file: object, flags = ''): Promise<{ code?: number; stdout: string; stderr: string }> {
  writeFileSync(at('proof.json'), JSON.stringify(file))
  return Object(await service.musig(`verify proof proof.json${flags}`).catch((error) => error))
}

const referenceOf = (envelope: Buffer) => `${ann.account}#${sha256Id(envelope)}` as Sealed
const envelopeWith = (label: string, content: string) =>
  Buffer.from(`musig-sealed-1 ${ann.account} ${'0'.repeat(64)} ${label}\n${content}`)

function changed(from: string, to: string) {
  const [before, after] = [Buffer.from(from).toString('hex'), Buffer.from(to).toString('hex')]
  assert.ok(JSON.stringify(proof).includes(before))
  return JSON.parse(JSON.stringify(proof).replace(before, after))
}

test.before(async () => {
  await service.start()
  north = await service.company('north')
  ann = await north.signIn('ann')
  genesis = loadManifest(JSON.parse(readFileSync(at('clusters/default/manifest.json'), 'utf8')))
  terms = await ann.seal({ price: 4200 })
  note = await ann.sealFile(new File([NOTE], 'delivery.txt', { type: 'text/plain' }))
  proof = await ann.disclose(await store('a', { terms, files: [note] }), [terms, note, undefined, terms])
})
test.after(() => service.stop())

test('a proof has only the values that were named, and a partner can add them too', async () => {
  const bare = await ann.prove('deal', ['public', 'a'])
  assert.not('sealed' in bare || 'sealed' in verifyProof(genesis, bare))
  const south = await service.company('south')
  const { sealed } = Object(verifyProof(genesis, await south.issuer.sealed.disclose(bare, [terms])))
  assert.equal(sealed, [{ reference: terms, key: 'in:public:deal:a', fields: ['terms'], value: { price: 4200 } }])
})

test('only a reader can disclose a value, and only in the proof of a row that has it', async () => {
  const bob = await north.signIn('bob')
  assert.match(await failureOf(async () => bob.disclose(await bob.prove('deal', ['public', 'a']), [terms])), 'shared')
  const other = await store('b', {})
  assert.match(await failureOf(() => ann.disclose(other, [terms])), 'no sealed field of the proved row')
  const { sealed } = Object(proof)
  assert.match(Object(verifyProof(genesis, { ...other, sealed })).reason, 'no sealed field of a proved row')
})

test('a text that only looks like a reference proves nothing', async () => {
  const envelope = envelopeWith('null', '{"price":1}')
  const row = await store('c', { terms, loose: referenceOf(envelope) })
  const sealed = [{ reference: referenceOf(envelope), envelope: envelope.toString('hex') }]
  assert.match(Object(verifyProof(genesis, { ...row, sealed })).reason, 'no sealed field of a proved row')
})

test('a changed price, file or file name is invalid, and nothing is saved', async () => {
  for (const file of [changed('4200', '4100'), changed('12 pallets', '13 pallets'), changed('delivery', 'returned')])
    assert.match(Object(verifyProof(genesis, file)).reason, 'not what was sealed')
  const { code, stdout } = await verify(changed('4200', '4100'), ' --save refused')
  assert.equal([code, /^INVALID/.test(stdout), existsSync(at('refused'))], [1, true, false])
})

test('the command shows a value, and saves a file only on request', async () => {
  const { stdout } = await verify(proof)
  assert.match(
    stdout,
    /sealed +terms: \{"price":4200\}\nsealed +files: the file "delivery.txt" \(text\/plain, 20 bytes\)/,
  )
  assert.match(stdout, '--save DIR')
  await verify(proof, ' --save out')
  const { file } = JSON.parse((await verify(proof, ' --save out --json')).stdout).sealed[1]
  assert.equal([readFileSync(at(file.path)), file.sha256], [NOTE, sha256Id(NOTE)])

  mkdirSync(at('linked'))
  symlinkSync(at('target'), at(`linked/${basename(file.path)}`))
  assert.is((await verify(proof, ' --save linked')).code, 2)
  assert.not(existsSync(at('target')))
})

test('hostile names and malformed envelopes are provable, and stay inside the folder', async () => {
  const names = ['../../up.txt', at('absolute.txt'), '..', '', 'a\\..\\b\0\x1b[2J\u202e.sh', '😀'.repeat(300), '\ud800']
  const envelopes = [
    ...names.map((name) => envelopeWith(JSON.stringify({ name, type: { toString: 1 } }), 'x')),
    envelopeWith('not JSON', 'x'),
    envelopeWith('null', '['.repeat(5000) + ']'.repeat(5000)),
  ]
  for (const envelope of envelopes) await ann.transport.put(referenceOf(envelope), envelope)
  const files = envelopes.map(referenceOf)
  const hostile = await ann.disclose(await store('d', { files }), files)
  assert.not.match((await verify(hostile, ' --save deep/in/here')).stdout, /[^\P{Cc}\n]|\u202e/u)
  const { sealed } = JSON.parse((await verify(hostile, ' --save deep/in/here --json')).stdout)
  for (const { file } of sealed) assert.is(dirname(file.path), 'deep/in/here')
  assert.is(readdirSync(at('deep'), { recursive: true }).length, 2 + files.length)
  assert.not(existsSync(at('absolute.txt')))
})

test('whatever opens as JSON is proved as that JSON, and as a file if it is too deep to print', async () => {
  const asFile = '{"name":"offer.pdf","type":"application/pdf"}'
  const nested = `{"price":4200,"padding":${'['.repeat(1000)}${']'.repeat(1000)}}`
  const envelopes = [envelopeWith(asFile, '{"price":4200}'), envelopeWith(asFile, nested), envelopeWith('null', nested)]
  for (const envelope of envelopes) await ann.transport.put(referenceOf(envelope), envelope)
  const files = envelopes.map(referenceOf)
  const disclosed = await ann.disclose(await store('f', { files }), files)
  const proved = Object(verifyProof(genesis, disclosed)).sealed
  const opened = await Promise.all(files.map((sealed) => ann.open(sealed, (value) => Object(value).price)))
  assert.equal([proved[0].value, opened], [{ price: 4200 }, [4200, 4200, 4200]])
  for (const { file } of proved.slice(1)) assert.is(Buffer.from(file.content).toString(), nested)
  assert.match((await verify(disclosed)).stdout, /files: \{"price":4200\}, as the file "offer.pdf"/)
})

test('the largest file fits into a proof, and two of them are refused with advice', async () => {
  const content = randomBytes(16 * 2 ** 20)
  const files = await Promise.all(['a.pdf', 'b.pdf'].map((name) => ann.sealFile(new File([content], name))))
  const large = await ann.disclose(await store('e', { files }), [files[0]])
  const { file } = JSON.parse((await verify(large, ' --save large --json')).stdout).sealed[0]
  assert.ok(content.equals(readFileSync(at(file.path))))
  assert.match(await failureOf(() => ann.disclose(large, files)), 'make several proofs')
})

test.run()
