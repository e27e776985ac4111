/** Tests `npm run dev` in a checkout that has a build. */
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

test.run()
