// runs in CI
/** Root runs commands in the folders of another user, as with `sudo -E`, and that user can use all that they leave. */
import { spawnSync } from 'node:child_process'
import { chmodSync, chownSync, lstatSync, mkdirSync, readdirSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { skipped } from '../skip.js'
import { Bench, BIN } from './musig.js'

const USER = 4321
const bench = new Bench()
const env = { ...process.env, HOME: bench.folder, MUSIG_HOME: bench.home }

function musig(uid: number, ...args: string[]): string {
  const options = { uid, gid: uid, cwd: bench.folder, env, encoding: 'utf8' } as const
  const { status, stderr } = spawnSync(process.execPath, [BIN, ...args], options)
  assert.is(status, 0, `musig ${args.join(' ')}: ${stderr}`)
  return stderr
}

const filesOfOthers = () =>
  readdirSync(bench.folder, { recursive: true, encoding: 'utf8' }).filter(
    (path) => lstatSync(join(bench.folder, path), { throwIfNoEntry: false })?.uid === 0,
  )

test.after(() => {
  spawnSync(process.execPath, [BIN, 'cluster', 'rm'], { env })
  bench.remove()
})

if (
  process.getuid?.() === 0 &&
  spawnSync(process.execPath, [BIN, '--version'], { uid: USER, gid: USER, env }).status === 0
) {
  chownSync(bench.folder, USER, USER)

  test('root starts a cluster in a user’s folder and imports a file, and the user can write to it and remove it', () => {
    assert.match(musig(0, 'cluster', 'up', '-n', '1'), `Running as user ${USER}`)
    const rows = bench.file('rows.jsonl', '{"op":"open","account":"alice","amount":1}\n')
    chownSync(rows, USER, USER)
    musig(0, 'tx', 'submit', '--batch', rows, '--deps', 'auto')
    assert.equal(filesOfOthers(), [])
    musig(USER, 'tx', 'open', 'bob', '1')
    musig(USER, 'cluster', 'rm')
  })

  test('commands that stay root give their new files to the owner of the folder', () => {
    const rootsFolder = join(bench.folder, 'etc')
    mkdirSync(rootsFolder, { mode: 0o700 })
    musig(0, 'access', 'add', 'erin', '--file', join(rootsFolder, 'access.json'))
    const passphrase = bench.file('passphrase.txt', 'a passphrase that is long enough\n')
    chownSync(passphrase, USER, USER)
    chmodSync(passphrase, 0o600)
    musig(0, 'keys', 'gen', '--passphrase-file', passphrase, '--name', 'ann', '--out', 'deep/keys')
    musig(0, 'manifest', 'create', 'bank', 'deep/keys/ann.pub.json=wss://ann.example:7000', '--out', 'public')
    // With a home folder of its own, as after plain `sudo`, the command stays root.
    const keys = ['--keys', 'deep/keys', '--passphrase-file', passphrase, '--home', join(rootsFolder, 'home')]
    musig(0, 'deploy', 'systemd', 'public/bank.cluster.tar', '--out', 'deployed', ...keys)
    rmSync(join(rootsFolder, 'home'), { recursive: true })
    musig(0, 'machine', 'new', 'shop', '--package', '1.0.0')
    assert.is(statSync(join(bench.folder, 'erin.token')).uid, USER)
    assert.equal(filesOfOthers().sort(), ['etc', 'etc/access.json'])
  })

  test('root gives a user no keys whose passphrase stays in its own home', () => {
    const [home, passphrase] = [join(bench.folder, 'etc', 'home'), join(bench.folder, 'passphrase.txt')]
    const words = ['keys', 'gen', '--out', 'locked', '--home', home]
    const { status, stderr } = spawnSync(process.execPath, [BIN, ...words], {
      cwd: bench.folder,
      env,
      encoding: 'utf8',
    })
    assert.is(status, 2)
    assert.match(stderr, /run the command as that user, or give\s+--passphrase-file/)
    musig(0, ...words, '--passphrase-file', passphrase)
    musig(0, 'keys', 'gen', '--name', 'bob', '--out', 'open')
    musig(USER, 'keys', 'prove', 'bob', '--keys', 'open')
  })

  test('the owner of a folder in which everybody may write does not receive root’s secrets', () => {
    const shared = join(bench.folder, 'shared')
    mkdirSync(shared)
    chownSync(shared, USER, USER)
    chmodSync(shared, 0o1777)
    musig(0, 'keys', 'gen', '--insecure', '--name', 'own', '--out', 'shared/keys')
    assert.is(statSync(join(shared, 'keys', 'own.json')).uid, 0)
  })
} else skipped(4, 'it needs root, and an installation that other users can read')

test.run()
