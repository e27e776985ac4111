/**
 * The package works when npm installs it from a git URL or from the output of `npm pack`. These
 * tests install the last commit.
 */
// time limit: 1200 s
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { skipped } from '../skip.js'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
const folder = mkdtempSync(join(tmpdir(), 'musig-installed-'))
const clone = join(folder, 'clone')

/** Runs a program as a user would, ignoring the settings that npm passed to this test. */
function run(program: string, args: readonly string[], cwd: string): string {
  const env = Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !/^(npm_|INIT_CWD$|MUSIG_)/i.test(name)),
  )
  return execFileSync(program, args, {
    cwd,
    encoding: 'utf8',
    env: { ...env, MUSIG_HOME: join(cwd, 'home') },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
}

function installAndUse(name: string, args: readonly string[]): void {
  const project = join(folder, name)
  mkdirSync(project)
  writeFileSync(join(project, 'package.json'), '{"private":true}')
  run('npm', ['install', '--prefer-offline', '--no-audit', '--no-fund', ...args], project)
  const musig = (...words: string[]) =>
    run(process.execPath, [join('node_modules', 'musig-paxos', 'bin', 'run.js'), ...words], project)
  musig('cluster', 'up', '-n', '4')
  try {
    assert.match(musig('tx', 'open', 'alice', '100'), /^Executed /)
    assert.match(musig('query', 'acct:alice'), /"balance": 100/)
  } finally {
    musig('cluster', 'down')
  }
}

if (existsSync(join(ROOT, '.git'))) {
  test.before(() => void run('git', ['clone', '--quiet', ROOT, clone], folder))
  test.after(() => rmSync(folder, { recursive: true, force: true }))

  test('the package works when installed from a git URL', () => installAndUse('from-git', [`git+file://${clone}`]))

  test('the package works when installed from a tarball without install scripts, and npm ci in a clone builds nothing', () => {
    run('npm', ['ci', '--prefer-offline', '--no-audit', '--no-fund'], clone)
    assert.not.ok(existsSync(join(clone, 'dist')))
    run('npm', ['pack', '--pack-destination', folder], clone)
    installAndUse('from-file', ['--ignore-scripts', join(folder, 'musig-paxos-0.2.0.tgz')])
  })
} else skipped(2, 'this folder is no clone')

test.run()
