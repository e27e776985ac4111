// runs in CI
// time limit: 300 s
/**
 * Every argument that the types of the previous release allowed is still allowed. The compiler compares the
 * parameters of all exported functions, constructors and methods with those in the git history.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { hasRelease, PREVIOUS_RELEASE } from '../old-release.js'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
const STRICT =
  '--ignoreConfig --noEmit --strict --exactOptionalPropertyTypes --skipLibCheck --module nodenext --types node'

/** `Arguments` maps a module or an object to the parameter lists of all that can be called in it. */
const ARGUMENTS = `
type Arguments<T> = {
  [K in keyof T]?: NonNullable<T[K]> extends (...args: infer A) => unknown ? A
    : T[K] extends new (...args: infer A) => infer Instance ? [A, Arguments<Instance>]
    : unknown
}`

function compile(cwd: string, flags: string): string {
  const tsc = join(ROOT, 'node_modules/typescript/bin/tsc')
  const { status, stdout, stderr } = spawnSync(process.execPath, [tsc, ...flags.split(' ')], { cwd, encoding: 'utf8' })
  return status === 0 ? '' : `exit code ${status}\n${stdout}${stderr}`
}

/** Returns the module of each entry point of a package. */
function entriesOf(folder: string): Map<string, string> {
  const { exports } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
  const entries = Object.entries<{ default?: string }>(exports)
  return new Map(entries.flatMap(([name, entry]) => (entry.default ? [[name, join(folder, entry.default)]] : [])))
}

function writeDeclarations(release: string, folder: string): void {
  const archive = join(folder, 'release.tar')
  execFileSync('git', ['archive', '--output', archive, release, 'src', 'package.json', 'tsconfig.json'], { cwd: ROOT })
  execFileSync('tar', ['xf', archive, '-C', folder])
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'))
  writeFileSync(join(folder, 'entries.json'), JSON.stringify({ extends: './tsconfig.json', include: ['src/*.ts'] }))
  assert.is(compile(folder, '-p entries.json --noCheck --emitDeclarationOnly'), '')
  removePrivateFields(folder)
  usePresentClient(folder)
  addPresentErrorDetails(folder)
  addEventCursors(folder)
}

/** The upgrade step of a stand-in for `AppClient` is to give each event a `cursor`. */
function addEventCursors(folder: string): void {
  const file = join(folder, 'dist/lib/app/client/app-client.d.ts')
  writeFileSync(file, readFileSync(file, 'utf8').replaceAll('number: number;', '$& cursor: string;'))
}

/**
 * Because of its private fields, only an instance of the installed `Client` can be passed to an `AppClient`.
 * Compared by their members, the two versions would differ by every method that `Client` has gained.
 */
function usePresentClient(folder: string): void {
  const file = join(folder, 'dist/lib/app/client/app-client.d.ts')
  const client = join(present, 'dist/lib/client/client.js')
  writeFileSync(file, readFileSync(file, 'utf8').replace('../../client/client.js', client))
}

/** A program's errors are of the installed `MusigError`, so they have the details that were added later. */
function addPresentErrorDetails(folder: string): void {
  const file = join(folder, 'dist/lib/base/errors.d.ts')
  const errors = `import(${JSON.stringify(join(present, 'dist/lib/base/errors.js'))})`
  writeFileSync(file, readFileSync(file, 'utf8').replace('export type ErrorDetail =', `$& ${errors}.ErrorDetail |`))
}

/** Private fields would make a class differ from its own copy. */
function removePrivateFields(folder: string): void {
  for (const name of readdirSync(join(folder, 'dist'), { recursive: true, encoding: 'utf8' })) {
    const file = join(folder, 'dist', name)
    if (name.endsWith('.d.ts')) writeFileSync(file, readFileSync(file, 'utf8').replaceAll('#private;', ''))
  }
}

const present = mkdtempSync(join(tmpdir(), 'musig-types-'))
test.before(() => {
  const filter = (file: string) => !/\.(js|map)$/.test(file)
  for (const name of ['dist', 'package.json'])
    cpSync(join(ROOT, name), join(present, name), { recursive: true, filter })
  symlinkSync(join(ROOT, 'node_modules'), join(present, 'node_modules'))
  removePrivateFields(present)
})
test.after(() => rmSync(present, { recursive: true }))

if (hasRelease(1))
  test(`the arguments of release ${PREVIOUS_RELEASE.version} compile`, () => {
    const folder = mkdtempSync(join(tmpdir(), 'musig-types-'))
    try {
      writeDeclarations(PREVIOUS_RELEASE.commit, folder)
      const checks = [...entriesOf(folder)].map(
        ([name, module], i) => `
          import type * as old${i} from ${JSON.stringify(module)}
          import type * as now${i} from ${JSON.stringify(entriesOf(present).get(name))}
          export const names${i} = (name: keyof typeof old${i}): keyof typeof now${i} => name
          export const calls${i} = (all: Arguments<typeof old${i}>): Arguments<typeof now${i}> => all`,
      )
      // `simulate` takes a part of a scenario, so its parameter says nothing about a whole one.
      const scenario = 'export const scenario = (whole: old0.Scenario): now0.Scenario => whole'
      writeFileSync(join(folder, 'check.ts'), [ARGUMENTS, ...checks, scenario].join('\n'))
      assert.is(compile(folder, `${STRICT} check.ts`), '')
    } finally {
      rmSync(folder, { recursive: true })
    }
  })

/** Programs that the previous release allowed. The comparison above removes private fields and type arguments, so it misses these. */
const PROGRAM = `
import { anyKey, defineApp } from './dist/app.js'
import { type AppClient, type ConnectPageOptions, connectPage, type PageClient, type Sealer } from './dist/app-client.js'
import { type Connection, useConnection, useSubmit } from './dist/app-react.js'
const app = defineApp({ dataVersion: 1, tables: [], operations: { book: anyKey((input) => input, () => 1) } })
type Shop = typeof app
type Members = 'client' | 'submit' | 'get' | 'list' | 'watch' | 'watchList' | 'events' | 'handleEvents' | 'prove' | 'proveOutcome' | 'close'
declare const members: Pick<AppClient<Shop>, Members>
declare const sealer: Pick<Sealer, 'seal' | 'sealFile' | 'open' | 'openFile'>
export const client: AppClient<Shop> = members
export const page: PageClient<Shop> = { ...members, ...sealer, account: 'ann@north', publicKey: '' }
export const connection: Connection<Shop> = { status: 'signed-in', app: page }
export const call = useSubmit(page, 'book')
declare const options: ConnectPageOptions<Shop>
export const connected: [Promise<PageClient<Shop> | undefined>, Connection<Shop>] = [
  connectPage<Shop>(options),
  useConnection<Shop>(options),
]`

test('stand-ins for the clients compile', () => {
  const folder = mkdtempSync(join(tmpdir(), 'musig-types-'))
  try {
    for (const name of ['dist', 'node_modules', 'package.json']) symlinkSync(join(ROOT, name), join(folder, name))
    writeFileSync(join(folder, 'program.ts'), PROGRAM)
    assert.is(compile(folder, `${STRICT} program.ts`), '')
  } finally {
    rmSync(folder, { recursive: true })
  }
})

test.run()
