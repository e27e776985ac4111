// runs in CI
/**
 * The lockfile is complete, so that `npm ci` accepts it on every platform, and package.json pins
 * all versions.
 */
import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'

interface Entry {
  version?: string
  resolved?: string
  dependencies?: Record<string, string>
  devDependencies?: Record<string, string>
  optionalDependencies?: Record<string, string>
}

const read = (file: string) => JSON.parse(readFileSync(new URL(`../${file}`, import.meta.url), 'utf8'))
const packages: Record<string, Entry> = read('package-lock.json').packages
const own: Entry = read('package.json')

/**
 * Whether Node would find `name` from the package at `path` in the tree that the lockfile
 * describes.
 */
function resolves(path: string, name: string): boolean {
  for (let at = path; ; at = at.slice(0, Math.max(0, at.lastIndexOf('node_modules/') - 1))) {
    if (packages[`${at ? `${at}/` : ''}node_modules/${name}`]) return true
    if (at === '') return false
  }
}

test('every dependency of every package is in the lockfile, the optional ones of other platforms too', () => {
  const missing = Object.entries(packages).flatMap(([path, entry]) =>
    Object.keys({ ...entry.dependencies, ...entry.optionalDependencies })
      .filter((name) => !resolves(path, name))
      .map((name) => `${path || 'the package'} needs ${name}`),
  )
  assert.equal(missing, [])
})

test('package.json pins exact versions, and the lockfile has the same', () => {
  for (const [name, version] of Object.entries({ ...own.dependencies, ...own.devDependencies })) {
    assert.match(version, /^\d+\.\d+\.\d+$/, `${name} is not pinned: ${version}`)
    assert.is(packages[`node_modules/${name}`]?.version, version, name)
  }
})

test('the lockfile names no registry', () => {
  assert.equal(
    Object.keys(packages).filter((path) => packages[path]?.resolved !== undefined),
    [],
  )
})

test('the packed package has a shrinkwrap file with the locked production packages and no registry', () => {
  const folder = mkdtempSync(join(tmpdir(), 'musig-shrinkwrap-'))
  try {
    for (const file of [
      'package.json',
      'scripts/build/shrinkwrap.mjs',
      'scripts/build/ready.mjs',
      'scripts/build/build-stamp.mjs',
    ])
      cpSync(fileURLToPath(new URL(`../${file}`, import.meta.url)), join(folder, file))
    for (const script of ['build', 'prepare']) writeFileSync(join(folder, 'scripts/build', `${script}.mjs`), '')
    const lock = read('package-lock.json')
    lock.packages['node_modules/ws'].resolved = 'https://mirror.example/ws.tgz'
    writeFileSync(join(folder, 'package-lock.json'), JSON.stringify(lock))
    mkdirSync(join(folder, 'node_modules'))
    writeFileSync(join(folder, 'node_modules/.package-lock.json'), JSON.stringify(lock))
    const run = (program: string, ...args: string[]): string =>
      execFileSync(program, args, { cwd: folder, encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'] })
    const tarball = run('npm', 'pack', '--silent', '--offline', '--ignore-scripts=false').trim()
    const text = run('tar', '-xzOf', tarball, 'package/npm-shrinkwrap.json')
    assert.not.match(text, 'mirror.example')
    const shipped: Record<string, Entry> = JSON.parse(text).packages
    for (const name of Object.keys(own.dependencies ?? {}))
      assert.equal(shipped[`node_modules/${name}`], packages[`node_modules/${name}`], name)
    assert.equal([shipped['node_modules/typescript'], shipped['']?.devDependencies], [undefined, undefined])
    assert.not.ok(existsSync(join(folder, 'npm-shrinkwrap.json')))
  } finally {
    rmSync(folder, { recursive: true })
  }
})

test.run()
