/** CI does not skip tests for a program that it should have installed. */
import { spawnSync } from 'node:child_process'
import { test } from 'uvu'
import * as assert from 'uvu/assert'

function skipWith(CI: string, MUSIG_OPTIONAL_PROGRAMS: string) {
  const program = `import { skipped } from '${new URL('./skip.ts', import.meta.url)}'; skipped(2, 'no Spin', 'spin')`
  const env = { ...process.env, CI, MUSIG_OPTIONAL_PROGRAMS }
  return spawnSync(process.execPath, ['--import', 'tsx', '--input-type=module', '-e', program], {
    env,
    encoding: 'utf8',
  })
}

test('a missing program is a failure only in CI, and only if it is not optional', () => {
  assert.is(skipWith('', '').stdout, 'SKIPPED 2: no Spin\n')
  assert.is(skipWith('true', 'gcc spin').stdout, 'SKIPPED 2: no Spin\n')
  const { status, stderr } = skipWith('true', 'spinner')
  assert.is(status, 1)
  assert.match(stderr, 'no Spin. Install spin')
})

test.run()
