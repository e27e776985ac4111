/** The loader of the commands and nodes uses an intact code cache, and works without one. */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { until } from '../until.js'

const parent = mkdtempSync(join(tmpdir(), 'musig-loader-'))
test.after(() => rmSync(parent, { recursive: true }))

const LOADER = readFileSync(new URL('../../scripts/build/script-loader.mjs', import.meta.url), 'utf8')

/** Writes a bundle that prints `original` and then runs `code`, with its loader. */
function install(code = '', loaderText = LOADER) {
  const folder = mkdtempSync(join(parent, 'dist-'))
  const loader = join(folder, 'loader.mjs')
  writeFileSync(loader, loaderText.replace('BUNDLE_NAME', 'bundle.cjs'))
  writeFileSync(join(folder, 'bundle.cjs'), `(function (_, require) { process.stdout.write("original"); ${code} })`)
  return {
    loader,
    run: (...flags: string[]) => execFileSync(process.execPath, [...flags, loader], { encoding: 'utf8' }),
    caches: () => readdirSync(folder).flatMap((name) => (/-other\.cache$/.test(name) ? join(folder, name) : [])),
  }
}

/** A cache that V8 has rejected is replaced by a new file. */
const inodeOf = (file: string) => statSync(file).ino

test('a damaged cache is ignored and written again, and an intact one is kept', () => {
  const { run, caches } = install()
  run()
  const [file = ''] = caches()
  const intact = readFileSync(file)
  const changedText = Buffer.from(intact.toString('latin1').replace('original', 'damaged!'), 'latin1')
  assert.not.ok(changedText.equals(intact))
  for (const damaged of [changedText, intact.subarray(0, -9), Buffer.alloc(intact.length), Buffer.alloc(0)]) {
    writeFileSync(file, damaged)
    assert.is(run(), 'original')
    assert.not.ok(readFileSync(file).equals(damaged))
  }
  const inode = inodeOf(file)
  assert.is(run(), 'original')
  assert.is(inodeOf(file), inode)
})

test('a cache is accepted although its writer changed a flag of V8 while it ran', () => {
  const { run, caches } = install('require("node:v8").setFlagsFromString("--heap-growing-percent=50")')
  run()
  const inodes = caches().map(inodeOf)
  assert.is(inodes.length, 1)
  assert.is(run(), 'original')
  assert.equal(caches().map(inodeOf), inodes)
})

test('processes that start with different flags keep a cache each', () => {
  const { run, caches } = install()
  const runBoth = () => ['--lazy', '--no-lazy'].map((flag) => run(flag))
  runBoth()
  const inodes = caches().map(inodeOf)
  assert.is(inodes.length, 2)
  runBoth()
  assert.equal(caches().map(inodeOf), inodes)
})

test('a Node that was replaced under the same version, size and date does not use the old cache, and removes it', () => {
  const { loader, caches } = install()
  const node = join(parent, 'node')
  const runNewBuild = () => {
    rmSync(node, { force: true })
    copyFileSync(process.execPath, node)
    utimesSync(node, 1, 1)
    execFileSync(node, [loader])
    return caches()
  }
  const [before, after] = [runNewBuild(), runNewBuild()]
  assert.equal([before.length, after.length], [1, 1])
  assert.is.not(after[0], before[0])
})

test('the cache of a Node at another path is kept for a month, and one that names no executable is removed', () => {
  const { run, caches } = install()
  run()
  const [own = ''] = caches()
  const [recent = '', old = '', unnamed = ''] = ['node@1@1', 'node@2@2', 'v20.19.2-x64'].map((node) =>
    own.replace(/node@\w+@\w+/, node),
  )
  for (const file of [recent, old, unnamed]) writeFileSync(file, '')
  utimesSync(old, 1, 1)
  rmSync(own)
  run()
  assert.equal([own, recent, old, unnamed].map(existsSync), [true, true, false, false])
})

test('a process that never exits cleanly writes the cache while it runs', async () => {
  const { loader, caches } = install('process.stdin.resume()', LOADER.replace(/(?<=WRITE_AFTER_MS = ).*/, '1'))
  const child = spawn(process.execPath, [loader])
  try {
    await until('the cache is written', () => caches().length === 1)
  } finally {
    child.kill('SIGKILL')
    await once(child, 'exit')
  }
})

test('a cache that can be neither read nor replaced does no harm', () => {
  const { run, caches } = install()
  run()
  const [file = ''] = caches()
  // Permissions would not stop root.
  rmSync(file)
  mkdirSync(file)
  assert.is(run(), 'original')
})

test.run()
