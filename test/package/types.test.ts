// runs in CI
/**
 * A project that depends on the packed package finds the types of both entries under each way of
 * resolving modules, and can load both from ESM and CommonJS.
 */
// time limit: 300 s
import { spawnSync } from 'node:child_process'
import { appendFileSync, cpSync, existsSync, readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import * as library from '../../src/index.js'
import { isLongRun, longTest } from '../long-run.js'
import { Project } from './packed.js'

const TSC = fileURLToPath(new URL('../../node_modules/typescript/bin/tsc', import.meta.url))

/**
 * Typical use of the library that depends on correct types. `@ts-expect-error` fails if there is no
 * type error.
 */
const PURE = `
import {
  boundsOf, buildTree, type CertificateVerdict, countVotes, deriveOrder, drawOrderSvg, drawTreeSvg, machineByName, loadManifest, type Manifest, manifestToJson, MusigError,
  newTransaction, type ProvedManifest, readManifest, type Receipt, simulate, type StateMachine, transferPayload, verifyCertificate, verifySignature, signatureClaim,
} from 'musig-paxos/pure'

export function check(manifest: ProvedManifest, json: unknown): CertificateVerdict {
  try {
    return verifyCertificate(manifest, json)
  } catch (error) {
    if (error instanceof MusigError && error.code === 'BAD_INPUT') throw new Error(error.message)
    throw error
  }
}
const manifest = loadManifest({})
const svg: string = drawOrderSvg(deriveOrder({ n: 4, batches: { A: ['k'] }, arrivals: [['A'], ['A'], ['A'], ['A']] })) + drawTreeSvg(buildTree(manifest, '', 0))
const machine: StateMachine = machineByName('ledger/4')
const transaction = newTransaction(manifest, { ...transferPayload('alice', 'bob', 1), secretKey: new Uint8Array(32) })
const reason: string | undefined = machine.check(transaction)
const quorum: number = boundsOf(7).quorum + countVotes([{ signer: 0, before: [] }], manifest).votes
const receipt: Receipt = { ok: false, reason: \`\${simulate({ n: 4 }).verdict} \${svg} \${reason} \${quorum}\` }
verifySignature(signatureClaim(manifest, receipt), { manifest }).faulty?.map((signer: number) => signer)
const told: Manifest = readManifest(manifestToJson(manifest))
// @ts-expect-error: its proofs were not checked
check(told, {})
// @ts-expect-error: the tolerance is text
boundsOf(7, 0.5)
// @ts-expect-error: a verdict has no such field
check(manifest, {}).ok
// @ts-expect-error: the client is Node's
export { Client } from 'musig-paxos/pure'
`

const NODE = `
import { Client, loadCrypto, loadManifest, manifestToJson, newTransaction, openPayload, type TransactionResult, verifyCertificate } from 'musig-paxos'

export async function open(clusterFile: string): Promise<TransactionResult> {
  const crypto = loadCrypto()
  const client = new Client({ clusterFile })
  const manifest = loadManifest(manifestToJson(await client.manifest()), { crypto })
  const result = await client.submit(newTransaction(manifest, openPayload('alice')), { to: 1, wait: 'none' })
  const { valid, signers } = verifyCertificate(manifest, await client.certificate(result.txId), { crypto })
  const receipt: string = result.receipt?.ok === false ? result.receipt.reason : String(valid && signers.length)
  // @ts-expect-error: to is a number
  await client.submit(newTransaction(manifest, { deps: [], payload: new Uint8Array() }), { to: receipt })
  return result
}
`

const PAGE = `
import { Client, readManifest, type SigningKey } from 'musig-paxos/browser'

export function follow(publicKey: Uint8Array, privateKey: CryptoKey): Promise<() => void> {
  const secretKey: SigningKey = { publicKey, sign: (message) => crypto.subtle.sign('Ed25519', privateKey, message) }
  const fetchTicket = async (body: string) => (await fetch('/ticket', { method: 'POST', body })).text()
  const client = new Client({ addresses: [], manifest: readManifest({}), user: { secretKey, fetchTicket } })
  // @ts-expect-error: no declaration has pulled in Node's types
  process.exit()
  return client.watchQuery<string[]>('open-lots', (names) => document.body.append(...(names ?? [])))
}
`

const RESOLUTIONS = [
  { module: 'node16', moduleResolution: 'node16' },
  { module: 'nodenext', moduleResolution: 'nodenext' },
  { module: 'esnext', moduleResolution: 'bundler' },
]

const project = new Project(['@types/node', '@types/ws', 'undici-types'])
test.after(() => project.remove())

/**
 * Type-checks one file strictly, including the package's declarations. Returns one line per error.
 */
async function typeCheck(file: string, options: object): Promise<string> {
  const compilerOptions = {
    target: 'es2023',
    strict: true,
    exactOptionalPropertyTypes: true,
    noUncheckedIndexedAccess: true,
    noEmit: true,
    ...options,
  }
  project.write('tsconfig.json', JSON.stringify({ compilerOptions, files: [file] }))
  const { stdout, stderr } = await project.node([TSC, '-p', 'tsconfig.json'])
  return stdout + stderr
}

for (const resolution of isLongRun ? RESOLUTIONS : RESOLUTIONS.slice(1, 2)) {
  test(`types of musig-paxos/pure, ${resolution.moduleResolution}, without Node's and the browser's`, async () => {
    project.write('pure.ts', PURE)
    assert.is(await typeCheck('pure.ts', { ...resolution, lib: ['es2023'], types: [], skipLibCheck: false }), '')
  })

  test(`types of musig-paxos/browser, ${resolution.moduleResolution}, without Node's`, async () => {
    project.write('page.ts', PAGE)
    assert.is(await typeCheck('page.ts', { ...resolution, lib: ['es2023', 'dom'], types: [], skipLibCheck: false }), '')
  })

  test(`types of musig-paxos, ${resolution.moduleResolution}`, async () => {
    project.write('node.ts', NODE)
    assert.is(await typeCheck('node.ts', { ...resolution, lib: ['es2023'], types: ['node'], skipLibCheck: false }), '')
  })
}

longTest('a CommonJS file of a project has the types too, and can load both', async () => {
  project.write(
    'common.cts',
    "import pure = require('musig-paxos/pure')\nimport node = require('musig-paxos')\nexport const both = [pure.boundsOf(4).n, node.Client]\n",
  )
  assert.is(
    await typeCheck('common.cts', {
      module: 'nodenext',
      moduleResolution: 'nodenext',
      lib: ['es2023'],
      types: ['node'],
    }),
    '',
  )
  const { stdout, stderr } = await project.node([
    '--no-warnings',
    '--eval',
    "console.log(require('musig-paxos/pure').boundsOf(4).quorum, typeof require('musig-paxos').Client)",
  ])
  assert.is(stdout, '4 function\n', stderr)
})

test('both entries load with the packages that are named as dependencies, and give the same functions', async () => {
  const script = `
    import * as all from 'musig-paxos'
    import * as pure from 'musig-paxos/pure'
    const signNatively = ['newTransaction', 'signTransaction']
    for (const [name, value] of Object.entries(pure))
      if ((all[name] !== value) !== signNatively.includes(name)) throw new Error(name)
    console.log(Object.keys(all).sort().join())`
  const { stdout, stderr } = await project.node(['--input-type=module', '--eval', script])
  assert.is(stdout.trim(), Object.keys(library).sort().join(), stderr)
})

test('Node gets every entry from bundles, which share MusigError with the separate modules', async () => {
  const { exports } = JSON.parse(readFileSync(join(project.installed, 'package.json'), 'utf8'))
  const entries = Object.keys(exports).filter((entry) => !entry.endsWith('.json'))
  const script = (some: string[]) => `
    import { MusigError } from ${JSON.stringify(join(project.installed, 'dist/index.js'))}
    for (const entry of ${JSON.stringify(some)}) {
      const name = 'musig-paxos' + entry.slice(1)
      if (!import.meta.resolve(name).includes('/dist/node/')) console.log(name, 'is not bundled')
      const bundled = await import(name)
      if ((bundled.MusigError ?? MusigError) !== MusigError) console.log(name, 'has another MusigError')
    }`
  async function load(some: string[]): Promise<void> {
    const { stdout, stderr } = await project.node(['--input-type=module', '--eval', script(some)])
    assert.is(stdout + stderr, '')
  }
  // React is an optional peer dependency, so only the hooks may need it.
  await load(entries.filter((entry) => entry !== './app/react'))
  symlinkSync(fileURLToPath(new URL('../../node_modules/react', import.meta.url)), join(project.installed, '../react'))
  await load(['./app/react'])
})

test('the Node files of a new project have Node’s globals, and not those of the sandbox', async () => {
  const folder = join(project.folder, 'counters')
  cpSync(join(project.installed, 'templates/machine/ts'), folder, { recursive: true })
  appendFileSync(
    join(folder, 'src/client.ts'),
    `export const post = () => fetch('http://localhost', { method: 'POST', body: new URLSearchParams({ a: 'b' }) })
    // @ts-expect-error: only the sandbox has this function
    sha256('x')`,
  )
  const { stdout, stderr } = await project.node([TSC, '-p', join(folder, 'tsconfig.test.json'), '--noEmit'])
  assert.is(stdout + stderr, '')
})

test('the test kit loads neither the command-line framework nor the database', async () => {
  const script = `
    import 'musig-paxos/machine-compliance'
    import { createRequire } from 'node:module'
    console.log(Object.keys(createRequire(import.meta.url).cache).filter((file) => /oclif|classic-level/.test(file)))`
  const { stdout, stderr } = await project.node(['--input-type=module', '--eval', script])
  assert.is(stdout, '[]\n', stderr)
})

test('no other module of the package can be imported', async () => {
  const { stderr } = await project.node([
    '--input-type=module',
    '--eval',
    "import 'musig-paxos/dist/lib/protocol/core/signer.js'",
  ])
  assert.match(stderr, /ERR_PACKAGE_PATH_NOT_EXPORTED/)
})

test('the script that npm runs for a project that depends on the installed folder succeeds', () => {
  const { scripts } = JSON.parse(readFileSync(join(project.installed, 'package.json'), 'utf8'))
  const { status, stderr } = spawnSync(scripts.prepare, { cwd: project.installed, shell: true, encoding: 'utf8' })
  assert.is(status, 0, stderr)
})

longTest('the tarball contains no sources', async () => {
  const { stdout } = await project.node([
    '--eval',
    `console.log(require('node:fs').readdirSync(${JSON.stringify(join(project.installed))}).sort().join())`,
  ])
  assert.is(
    stdout.trim(),
    'CHANGELOG.md,CONTRIBUTING.md,LICENSE,README.md,SECURITY.md,bin,dist,docs,examples,oclif.manifest.json,openapi.json,package.json,scripts,spec,templates,test',
  )
})

test('the package contains every file that its README, changelog, security policy and pages for implementers link to', () => {
  for (const page of [
    'README.md',
    'CHANGELOG.md',
    'SECURITY.md',
    'spec/protocol.md',
    'docs/signing.md',
    'docs/reference/proof-verifier.md',
  ]) {
    const text = readFileSync(join(project.installed, page), 'utf8')
    const files = [...text.matchAll(/\]\((?![a-z]+:)([^)#\s]+)/g)].map(([, file = '']) => file)
    assert.ok(files.length > 0, page)
    const missing = files.filter((file) => !existsSync(join(project.installed, page, '..', file)))
    assert.equal(missing, [], page)
  }
})

test.run()
