// time limit: 600 s
/**
 * `machine new` writes a project that works unchanged with the packed package, and changes nothing
 * if it rejects its input.
 */
import { spawnSync } from 'node:child_process'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { MusigError } from '../../../src/lib/base/errors.js'
import { checkMachineFile } from '../../../src/lib/node/execution/state-machine-loader.js'
import { writeMachineProject } from '../../../src/lib/tools/cluster/starter-project.js'
import { Project } from '../../package/packed.js'
import { skipped } from '../../skip.js'
import { evaluator } from './sandbox/load-sandbox.js'

const templates = fileURLToPath(new URL('../../../templates/machine', import.meta.url))
const BIN = fileURLToPath(new URL('../../../node_modules/.bin', import.meta.url))
const own = JSON.parse(readFileSync(fileURLToPath(new URL('../../../package.json', import.meta.url)), 'utf8'))
const parent = mkdtempSync(join(tmpdir(), 'musig-new-'))
const write = (name: string, more: Partial<Parameters<typeof writeMachineProject>[0]> = {}) =>
  writeMachineProject({ name, language: 'ts', parent, templates, musig: '^1.2.3', ...more })

/** The path of Python, or empty if no suitable version exists. */
const python = spawnSync('python3', ['-c', 'import sys; print(sys.executable if sys.version_info >= (3, 9) else "")'], {
  encoding: 'utf8',
}).stdout?.trim()
// A version manager's shim starts five times slower than the interpreter that it selects.
if (python) process.env['PATH'] = `${dirname(python)}:${process.env['PATH']}`
let project: Project

test.before(() => {
  project = new Project(['typescript', '@types/node', 'esbuild'])
})

test.after(() => {
  project.remove()
  rmSync(parent, { recursive: true, force: true })
})

/** Runs `musig` in the project's folder, as it was installed there. */
function musig(...args: string[]) {
  return project.node([join(project.installed, 'bin/run.js'), ...args], { MUSIG_HOME: join(project.folder, 'home') })
}

/** Runs `npm test` in the TypeScript project. */
function npmTest() {
  const PATH = `${BIN}:${process.env['PATH']}`
  return spawnSync('npm', ['test'], {
    cwd: join(project.folder, 'counters'),
    env: { ...process.env, PATH },
    encoding: 'utf8',
  })
}

test('the command takes a path, whose last part names the project', async () => {
  const { code, stdout } = await musig('machine', 'new', 'my work/new/shop/', '--package', '1.0.0')
  assert.is(code, 0)
  assert.match(stdout, /cd 'my work\/new\/shop\/' && .*--cluster shop /)
  assert.is(JSON.parse(readFileSync(join(project.folder, 'my work/new/shop/package.json'), 'utf8')).name, 'shop')
})

async function refused(work: Promise<unknown>, code: string, message: RegExp): Promise<void> {
  const error = await work.then(
    () => undefined,
    (reason: MusigError) => reason,
  )
  assert.is(error?.code, code)
  assert.match(error?.message ?? '', message)
}

test('TypeScript: the project builds, passes its tests, and signers accept the resulting file', async () => {
  const { code, stdout } = await musig('machine', 'new', 'counters', '--json')
  assert.is(code, 0, stdout)
  const { files, next } = JSON.parse(stdout)
  const archive = `vendor/musig-paxos-${own.version}.tgz`
  assert.equal(files, [
    '.gitignore',
    'README.md',
    'build.js',
    'initial-values.yaml',
    'package.json',
    'src/client.ts',
    'src/machine.test.ts',
    'src/machine.ts',
    'src/sandbox.d.ts',
    'tsconfig.json',
    'tsconfig.test.json',
    archive,
    'workload.js',
  ])
  assert.match(next.join(' '), /npm install .* npx musig cluster up --cluster counters --machine dist\/machine.js/)
  const folder = join(project.folder, 'counters')
  const { name, devDependencies } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
  assert.is(name, 'counters')
  assert.is(devDependencies['musig-paxos'], `file:${archive}`)
  assert.match(spawnSync('tar', ['-tzf', join(folder, archive)], { encoding: 'utf8' }).stdout, 'package/dist/index.js')
  // The compiler that these tests run is the one that a user gets.
  assert.is(devDependencies.typescript, `^${own.devDependencies.typescript}`)
  assert.is(devDependencies.esbuild, `^${own.devDependencies.esbuild}`)
  const tested = npmTest()
  assert.is(tested.status, 0, tested.stdout + tested.stderr)
  assert.match(tested.stdout, /^. pass 9\n. fail 0/m)
  assert.match(await checkMachineFile(join(folder, 'dist/machine.js')), /^sha256:.*quickjs/)
})

test('the types declare exactly the globals of the sandbox', async () => {
  const folder = join(project.folder, 'counters')
  const names = evaluator()('Object.getOwnPropertyNames(globalThis)') as string[]
  const probe = join(folder, 'src/probe.ts')
  writeFileSync(
    probe,
    `const names = ${JSON.stringify(names)} as const
    const missing: never = null as unknown as Exclude<keyof typeof globalThis, (typeof names)[number]>
    export const all = [missing, ${names}]`,
  )
  const checked = await project.node([join(BIN, 'tsc'), '-p', folder])
  rmSync(probe)
  assert.is(checked.code, 0, checked.stdout)
})

test('the tests of the project detect a broken state machine', () => {
  const file = join(project.folder, 'counters/src/machine.ts')
  const source = readFileSync(file, 'utf8')
  assert.ok(source.includes('{ counter, value }'))
  writeFileSync(file, source.replaceAll('{ counter, value }', '{ counter, value: Math.random() }'))
  const tested = npmTest()
  assert.is(tested.status, 1)
  assert.match(tested.stdout, /random numbers.*src\/machine\.ts:\d+/s)
})

if (!python) skipped(2, 'there is no python3 (3.9 or later)', 'python3')
else {
  test('Python: the program passes its tests', async () => {
    const { code, stdout } = await musig('machine', 'new', 'pycounters', '--language', 'python', '--package', '1.0.0')
    assert.is(code, 0, stdout)
    assert.match(
      stdout,
      /^Wrote .*pycounters: \.gitignore, README\.md, machine\.py, machine\.test\.js, package\.json\.\nNext: cd pycounters && npm install && npm test && npx/,
    )
    assert.ok((statSync(join(project.folder, 'pycounters/machine.py')).mode & 0o111) === 0o111)
    const tested = await project.node(['--test', 'pycounters/machine.test.js'])
    assert.is(tested.code, 0, tested.stdout)
    assert.match(tested.stdout, /^. pass 8\n. fail 0/m)
  })

  test('Python: the whole-state example responds as in the transcript of its page', () => {
    const page = readFileSync(new URL('../../../docs/reference/outside-the-sandbox.md', import.meta.url), 'utf8')
    const [, guide = ''] = page.split('### Whole-state programs\n')
    const lines = (arrow: string) =>
      [...guide.matchAll(new RegExp(`^${arrow} (.*)$`, 'gm'))].map(([, line]) => line ?? '')
    const [calls, answers] = [lines('→'), lines('←')]
    assert.is(calls.length, 7)
    const { stdout } = spawnSync(join(templates, '../../examples/whole-state-counters.py'), {
      input: `${calls.join('\n')}\n`,
      encoding: 'utf8',
    })
    assert.equal(
      stdout
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line)),
      answers.map((line) => JSON.parse(line)),
    )
  })
}

test('a clone that is installed globally is packed too, and one that is run directly is linked', () => {
  const folder = mkdtempSync(join(project.folder, 'global-'))
  const bin = fileURLToPath(new URL('../../../bin/run.js', import.meta.url))
  symlinkSync(bin, join(folder, 'musig'))
  function dependencyFrom(program: string, name: string): string {
    const { status, stderr } = spawnSync(process.execPath, [program, 'machine', 'new', name, '--template', 'app'], {
      cwd: folder,
      encoding: 'utf8',
    })
    assert.is(status, 0, stderr)
    return JSON.parse(readFileSync(join(folder, name, 'package.json'), 'utf8')).dependencies['musig-paxos']
  }
  assert.is(dependencyFrom(join(folder, 'musig'), 'packed'), `file:vendor/musig-paxos-${own.version}.tgz`)
  assert.match(dependencyFrom(bin, 'linked'), /^file:\.\./)
})

test('the template app exists only in TypeScript', async () => {
  await refused(write('snake', { template: 'app', language: 'python' }), 'BAD_INPUT', /leave out --language/)
})

test('existing files are never overwritten', async () => {
  await write('first')
  const readme = join(parent, 'first/README.md')
  writeFileSync(readme, 'mine')
  await refused(write('first'), 'ALREADY_EXISTS', /first exists already/)
  assert.is(readFileSync(readme, 'utf8'), 'mine')
  mkdirSync(join(parent, 'empty'))
  await refused(write('empty'), 'ALREADY_EXISTS', /exists already/)
  writeFileSync(join(parent, 'file'), '')
  await refused(write('file'), 'ALREADY_EXISTS', /exists already/)
  symlinkSync('nowhere', join(parent, 'link'))
  await refused(write('link'), 'ALREADY_EXISTS', /exists already/)
  assert.equal(readdirSync(parent).sort(), ['empty', 'file', 'first', 'link'])
})

test('invalid names are rejected', async () => {
  for (const name of [
    '',
    '.',
    '..',
    '../up',
    '/abs',
    'a/b',
    'a b',
    'Upper',
    '-x',
    '.hidden',
    'ä',
    'x'.repeat(65),
    'x\n',
    'x.lock',
    '$(rm)',
  ])
    await refused(write(name), 'BAD_INPUT', /is not a valid project name/)
  for (const name of ['musig-paxos', 'typescript', 'node_modules'])
    await refused(write(name), 'BAD_INPUT', /is reserved.*choose another name/)
  assert.not.ok(existsSync(join(dirname(parent), 'up')))
})

test('the package source must be a version, a file or a folder', async () => {
  const specIn = (name: string) =>
    JSON.parse(readFileSync(join(parent, name, 'package.json'), 'utf8')).devDependencies['musig-paxos']
  await write('version', { musig: '1.0.0-rc.1' })
  assert.is(specIn('version'), '1.0.0-rc.1')
  const tarball = join(parent, 'musig.tgz')
  writeFileSync(tarball, '')
  await write('packed', { musig: tarball })
  assert.is(specIn('packed'), 'file:../musig.tgz')
  for (const musig of ['', './nowhere.tgz', '/nowhere', 'a b', '1", "x": "', '\n'])
    await refused(write('bad', { musig }), 'BAD_INPUT', /neither an existing file or folder/)
  await refused(write('bad', { parent: join(templates, 'ts/README.md/below') }), 'BAD_INPUT', /cannot write/)
  assert.not.ok(existsSync(join(parent, 'bad')))
})

test.run()
