// runs in CI
/**
 * The systemd units use only existing flags and valid directives, and do not restart a node whose
 * disk hangs. They and the Compose file let a node open enough files.
 */
import { spawnSync } from 'node:child_process'
import { copyFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { parse } from 'yaml'
import PeerStart from '../src/commands/peer/start.js'
import SignerStart from '../src/commands/signer/start.js'
import { API_LIMITS } from '../src/lib/protocol/contract/api-constants.js'
import { NO_RESTART_SIGNAL } from '../src/lib/system/force-exit.js'
import { processLimits, sharesOf } from '../src/lib/system/process-limits.js'
import { skipped } from './skip.js'

const unitOf = (node: string) => fileURLToPath(new URL(`../templates/musig-${node}@.service`, import.meta.url))

for (const { node, command, needed } of [
  { node: 'signer', command: SignerStart, needed: ['manifest', 'addresses', 'key', 'token-file', 'store'] },
  { node: 'peer', command: PeerStart, needed: ['manifest', 'addresses', 'store', 'api'] },
])
  test(`the systemd unit starts a ${node} with flags that exist`, () => {
    const unit = readFileSync(unitOf(node), 'utf8')
    const started = new RegExp(`^ExecStart=/usr/bin/env musig ${node} start (.+)$`, 'm').exec(unit)?.[1] ?? ''
    const flags = [...started.matchAll(/--([a-z-]+) \S+/g)].map(([, name]) => name ?? '')
    const known = Object.keys(command.flags)
    assert.equal(
      flags.filter((name) => !known.includes(name)),
      [],
    )
    for (const name of needed) assert.ok(flags.includes(name), name)
    assert.match(unit, /^Restart=on-failure$/m)
    assert.match(unit, new RegExp(`^RestartPreventExitStatus=2 ${NO_RESTART_SIGNAL}$`, 'm'))
  })

test('a node whose disk hangs exits at once, under systemd with the signal that prevents a restart', () => {
  const module = new URL('../dist/lib/system/force-exit.js', import.meta.url).href
  const endOf = (env: NodeJS.ProcessEnv) =>
    spawnSync(process.execPath, ['--input-type=module', '--eval', `(await import('${module}')).forceExit()`], {
      env,
      timeout: 20_000,
    }).signal
  const { INVOCATION_ID, ...env } = process.env
  assert.is(endOf(env), 'SIGKILL')
  assert.is(endOf({ ...env, INVOCATION_ID: 'x' }), NO_RESTART_SIGNAL)
})

test('a command starts under a user id that has no entry in the user database', () => {
  // Node throws in these two functions for such a user; `homedir` only if HOME is not set.
  const withoutEntry = `
    import os from 'node:os'
    import { syncBuiltinESMExports } from 'node:module'
    os.userInfo = () => { throw new Error('uv_os_get_passwd returned ENOENT') }
    os.homedir = () => process.env.HOME ?? os.userInfo()
    syncBuiltinESMExports()`
  const bin = fileURLToPath(new URL('../bin/run.js', import.meta.url))
  const args = ['--import', `data:text/javascript,${encodeURIComponent(withoutEntry)}`, bin, '--version']
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { env: {}, encoding: 'utf8' })
  assert.is(status, 0, stderr)
  assert.match(stdout, /^musig-paxos\//)
})

test('a deployed node may open enough files for all its connections and watchers', () => {
  const compose = parse(readFileSync(new URL('../templates/deploy/compose.yaml', import.meta.url), 'utf8'))
  const ofUnit = (node: string) => Number(/^LimitNOFILE=(\d+)$/m.exec(readFileSync(unitOf(node), 'utf8'))?.[1])
  for (const descriptors of [ofUnit('signer'), ofUnit('peer'), compose.services['{{member}}'].ulimits?.nofile]) {
    // Watchers may take a quarter of this share.
    const { apiConnections } = sharesOf({ ...processLimits(), descriptors })
    assert.ok(apiConnections >= Math.max(API_LIMITS.connections, 4 * API_LIMITS.watchers), `${descriptors} files`)
  }
})

if (spawnSync('systemd-analyze', ['--version']).error)
  skipped(1, 'there is no systemd-analyze on this machine', 'systemd-analyze')
else {
  test('systemd understands the units', () => {
    const folder = mkdtempSync(join(tmpdir(), 'musig-units-'))
    try {
      for (const node of ['signer', 'peer']) {
        const unit = join(folder, `musig-${node}@a.service`)
        copyFileSync(unitOf(node), unit)
        const { status, stderr } = spawnSync('systemd-analyze', ['verify', '--man=no', '--generators=no', unit], {
          encoding: 'utf8',
        })
        // systemd may also report problems in this machine's own units.
        assert.not.match(stderr, /musig-/)
        assert.is(status, 0, stderr)
      }
    } finally {
      rmSync(folder, { recursive: true })
    }
  })
}

test.run()
