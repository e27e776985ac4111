/** Tests `npm run dev` in a checkout that has a build. */
// time limit: 400 s
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { execa } from 'execa'
import { test } from 'uvu'
import * as assert from 'uvu/assert'

const cwd = fileURLToPath(new URL('../..', import.meta.url))

test('a command runs from the sources, and not from the last build', async () => {
  const args = ['--import', 'tsx', 'bin/dev.js', 'sim', 'replay', '1', '--txs', '1', '--json']
  const { stdout, stderr } = await execa(process.execPath, args, { cwd, env: { DEBUG: 'oclif:*' } })
  assert.is(JSON.parse(stdout).verdict, 'ok')
  assert.ok(stderr.includes(`${cwd}src/commands/sim/replay.ts`))
  assert.not.ok(stderr.includes(`${cwd}dist/`))
})

test('signers and peers start from the sources', async () => {
  const home = mkdtempSync(join(tmpdir(), 'musig-dev-'))
  const dev = (command: string) =>
    execa(process.execPath, ['--import', 'tsx', 'bin/dev.js', ...command.split(' '), '--home', home, '--json'], { cwd })
  try {
    await dev('cluster up -n 1 --peers 1')
    assert.is(JSON.parse((await dev('tx open alice 1 --timeout 60000')).stdout).status, 'executed')
  } finally {
    await dev('cluster rm').finally(() => rmSync(home, { recursive: true, force: true }))
  }
})

test.run()
