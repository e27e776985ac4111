// runs in CI
/** On a terminal, `machine upgrade` shows its rehearsal and asks before it orders anything. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { shellWord } from '../../src/lib/base/errors.js'
import { skipped } from '../skip.js'
import { withCounters } from '../tools/cluster/reconfiguration/counter-cluster.js'
import { bench } from '../tools/cluster/reconfiguration-fixture.js'
import { BIN } from './musig.js'

const fileOf = (version: number) =>
  bench.file(
    `v${version}.mjs`,
    `import 'musig:sandbox'
export const dataVersion = ${version}
export const migrate = (key, value) => (key === 'a' ? [[key, value]] : [])
export const apply = ({ deps: [key] }, state) => (state.set(key, 1), { ok: true, result: null })`,
  )

/** Runs the command on a pseudo-terminal, and types the answer once it has asked. */
async function upgradeOnTerminal(version: number, answer: string, ...flags: string[]) {
  const words = [process.execPath, BIN, 'machine', 'upgrade', fileOf(version), '--cluster', 'asks', ...flags]
  const child = spawn('script', ['-qec', `exec ${words.map(shellWord).join(' ')}`, '/dev/null'], {
    env: { ...process.env, MUSIG_HOME: bench.home, NO_COLOR: '1', SHELL: '/bin/sh' },
  })
  let output = ''
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    const hasAsked = output.includes('[y/N]')
    output += text
    if (!hasAsked && output.includes('[y/N]')) child.stdin.write(answer)
  })
  const [code] = await once(child, 'close')
  return { code, output }
}

test.after(() => bench.remove())

if (!/util-linux/.test(spawnSync('script', ['--version'], { encoding: 'utf8' }).stdout ?? ''))
  skipped(1, 'there is no script command from util-linux', 'script')
else
  test('only yes orders the upgrade, and a script is not asked', () =>
    withCounters('asks', async (cluster) => {
      await cluster.musig('cluster', 'up', '-n', '1', '--machine', fileOf(1))
      for (const key of ['a', 'b', 'c']) await cluster.count(key)
      const epoch = async () => (await cluster.client.briefStatus()).epoch
      const question = /0 added, 2 removed.*The migration removes 2 of 3 values\. Order the upgrade\? \[y\/N\]/s
      for (const answer of ['\n', '\x03']) {
        const { code, output } = await upgradeOnTerminal(2, answer)
        assert.match(output, question)
        assert.equal([code, await epoch()], [130, 0], output)
      }
      assert.equal([(await upgradeOnTerminal(2, 'y\n')).code, await epoch()], [0, 1])
      assert.equal([(await upgradeOnTerminal(3, '\n', '--yes')).code, await epoch()], [0, 2])
      const piped = await bench.here(['machine', 'upgrade', fileOf(4), '--cluster', 'asks'])
      assert.equal([piped.code, await epoch()], [0, 3], piped.stderr)
    }))

test.run()
