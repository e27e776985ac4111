/**
 * The commands and the program of the README work when npm installs the package from a git URL or
 * from the output of `npm pack`. These tests install the last commit.
 */
// time limit: 3000 s
import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { followPages } from '../scripts/doc-examples.js'
import { skipped } from '../skip.js'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
const folder = mkdtempSync(join(tmpdir(), 'musig-installed-'))
const clone = join(folder, 'clone')

/** A user's environment, without the settings that npm passed to this test. */
const env: NodeJS.ProcessEnv = {
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(npm_|INIT_CWD$|MUSIG_)/i.test(name))),
  npm_config_prefer_offline: 'true',
  npm_config_audit: 'false',
  npm_config_fund: 'false',
}

function run(program: string, args: readonly string[], cwd: string): void {
  execFileSync(program, args, { cwd, env, stdio: ['ignore', 'ignore', 'inherit'] })
}

/** Follows the README and the plain client's page, but installs `source` instead of the clone. */
async function followReadme(source: string, npmSettings: NodeJS.ProcessEnv): Promise<void> {
  const pages = ['README.md', 'docs/building/without-the-library.md']
  const output = await followPages(['--install-from', source, ...pages], { ...env, ...npmSettings })
  assert.match(output, /"address": "alice\.example"/, 'the query shows the entry')
  assert.match(output, /\bname: 'carol'.*'alice is taken'/s, 'the program prints its receipts')
}

if (existsSync(join(ROOT, '.git'))) {
  test.before(() => run('git', ['clone', '--quiet', ROOT, clone], folder))
  test.after(() => rmSync(folder, { recursive: true, force: true }))

  // The manual asks for --install-links, because npm otherwise links a global install from git to
  // a temporary clone, which it then deletes.
  test('the README works with the package from a git URL', () =>
    followReadme(`git+file://${clone}`, { npm_config_install_links: 'true', npm_config_allow_git: 'all' }))

  test('the README works with the archive and no install scripts, and npm ci in a clone builds nothing', async () => {
    run('npm', ['ci'], clone)
    assert.not.ok(existsSync(join(clone, 'dist')))
    run('npm', ['pack', '--loglevel=warn', '--pack-destination', folder], clone)
    const { name, version } = JSON.parse(readFileSync(join(clone, 'package.json'), 'utf8'))
    // Without the clone, the installed package cannot use any file of it.
    rmSync(clone, { recursive: true })
    await followReadme(join(folder, `${name}-${version}.tgz`), { npm_config_ignore_scripts: 'true' })
  })
} else skipped(2, 'this folder is not a git clone')

test.run()
