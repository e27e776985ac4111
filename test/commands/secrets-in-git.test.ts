// runs in CI
/** Commands write their folders into a project, and `git add --all` takes none of the secrets. */
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Bench } from './musig.js'

const bench = new Bench()
const at = (path: string) => join(bench.folder, path)
const git = (...words: string[]) => execFileSync('git', words, { cwd: bench.folder, encoding: 'utf8', stdio: 'pipe' })
const untracked = () => git('ls-files', '--others', '--exclude-standard').split('\n').filter(Boolean)

async function musig(...args: string[]): Promise<void> {
  const { code, stderr } = await bench.here(args)
  assert.is(code, 0, `musig ${args.join(' ')}: ${stderr}`)
}

test.before(() => void git('init'))
test.after(async () => {
  await bench.here(['cluster', 'rm'])
  bench.remove()
})

test('git sees only the public files of keys, clusters and deployments', async () => {
  // A home that the user has made gets no .gitignore, so each folder in it needs its own.
  mkdirSync(bench.home, { mode: 0o700 })
  await musig('keys', 'gen', '--kind', 'client', '--name', 'admin')
  await musig('keys', 'gen', '--insecure', '--name', 'ann', '--out', at('keys'))
  await musig('cluster', 'up', '-n', '1')
  const signer = `${at('keys/ann.pub.json')}=wss://bank-0.bank:7000`
  await musig('manifest', 'create', 'bank', signer, '--origin', 'https://shop.example', '--out', at('public'))
  const cluster = [at('public/bank.cluster.tar'), '--keys', at('keys')]
  await musig('deploy', 'kubernetes', ...cluster, '--out', at('pods'))
  await musig('deploy', 'systemd', ...cluster, '--peer', 'reports', '--out', at('reports'))
  await musig('keys', 'list', '--home', at('new-home'))
  writeFileSync(at('new-home/later'), '')
  assert.equal(untracked(), [
    'public/.gitignore',
    'public/addresses.json',
    'public/bank.cluster.tar',
    'public/manifest.json',
  ])
})

test('a folder with the user’s own files gets no .gitignore', async () => {
  mkdirSync(at('project'), { mode: 0o700 })
  writeFileSync(at('project/main.js'), '')
  await musig('keys', 'gen', '--insecure', '--out', at('project'))
  assert.not(existsSync(at('project/.gitignore')))
})

test.run()
