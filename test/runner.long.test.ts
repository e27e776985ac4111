// time limit: 300 s
// runs in CI
/**
 * The test runner catches every way in which a test file can look fine without having tested
 * anything.
 */
import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'

const runner = fileURLToPath(new URL('../scripts/test-runner/run-tests.mjs', import.meta.url))
const folder = fileURLToPath(new URL('./fixtures/runner', import.meta.url))

function run(...args: string[]) {
  const { status, stdout, stderr } = spawnSync(process.execPath, [runner, `--folder=${folder}`, ...args], {
    encoding: 'utf8',
  })
  const lines = stdout.trimEnd().split('\n')
  return { status, text: stdout + stderr, last: lines[lines.length - 1] ?? '' }
}

/** For each fixture: the expected counts on its line, and the expected message. */
const CASES: [file: string, counts: string, says: RegExp][] = [
  ['passing', '2 passed', /✔ .*passing/],
  ['failing', '1 passed, 1 failed', /one is not two/],
  ['before-throws', '0 passed, 1 failed', /before threw: Error: the hook broke/],
  ['forgotten-run', '0 passed, 1 failed', /without a later \.run\(\)/],
  ['forgotten-second-run', '1 passed, 1 failed', /suite second declared 1 tests without a later \.run\(\)/],
  ['leftover-only', '2 passed, 1 failed', /leftover \.only/],
  ['no-tests', '0 passed, 1 failed', /reported no tests/],
  ['empty', '0 passed, 1 failed', /reported no tests/],
  ['hanging', '0 passed, 1 failed', /longer than its time limit of 1 s/],
  ['left-open', '1 passed, 1 failed', /a handle was left open/],
  ['late-error', '1 passed, 1 failed', /too late/],
  ['early-exit', '0 passed, 1 failed', /before it reported/],
  ['broken', '0 passed, 1 failed', /cannot be loaded/],
  ['skipping', '1 passed, 3 skipped', /skipped 3: no vectors here/],
]
if (process.platform === 'linux')
  CASES.push(['leftover-process', '1 passed, 1 failed', /left 1 processes running: sleep 60/])

let all = run('nothing-of-that-name')

test('no test files at all is a failure', () => {
  assert.is(all.last, '0 passed, 0 failed')
  assert.is(all.status, 1)
})

test('all fixtures together fail, and every file is counted', () => {
  all = run()
  assert.is(all.status, 1)
  assert.match(all.last, /^(10|11) passed, 1[34] failed, 3 skipped$/)
})

test('the end of the output repeats every failure, and no success', () => {
  const [, end = ''] = all.text.split('\nFailures:\n')
  assert.match(end, /one is not two/)
  for (const [file, counts] of CASES) assert.is(end.includes(`/${file}.test.ts  `), counts.includes('failed'), file)
})

for (const [file, counts, says] of CASES) {
  test(file, () => {
    const block = all.text.split(/^(?=[✔✘] )/m).find((text) => text.includes(`/${file}.test.ts`)) ?? ''
    assert.ok(block.includes(`.test.ts  ${counts}  `), block)
    assert.match(block, says)
  })
}

test('passing and skipping files alone are a success', () => {
  assert.is(run('passing').status, 0)
  const { status, last } = run('skipping')
  assert.is(status, 0)
  assert.is(last, '1 passed, 0 failed, 3 skipped')
})

test('a file that would pass a second time is not retried', () => {
  const { status, last } = run('late.test', 'passing')
  assert.is(last, '2 passed, 1 failed')
  assert.is(status, 1)
})

test('long files run only when asked for', () => {
  assert.is(run('slow').last, '0 passed, 0 failed')
  assert.is(run('slow', '--long').last, '1 passed, 0 failed')
})

test('--ci runs the files and the slow cases that are marked for CI, and npm test runs neither', () => {
  const { text, last } = run('--ci')
  assert.match(text, 'marked.long.test.ts  1 passed')
  assert.match(text, 'marked.test.ts  1 passed')
  assert.match(text, 'with-cases.test.ts --long  1 passed')
  assert.is(last, '3 passed, 0 failed')
  assert.not.match(all.text, 'marked')
  assert.match(all.text, 'with-cases.test.ts  1 passed')
})

test('a file that is named runs whatever its tier, and with --long again with its slow cases', () => {
  assert.is(run('marked.test', 'with-cases').last, '2 passed, 0 failed')
  assert.is(run('with-cases', '--long').last, '2 passed, 0 failed')
})

test('files that share a process get their own verdicts, also after one of them has ended it', () => {
  const { stdout } = spawnSync(process.execPath, [runner, `--folder=${folder}-shared`], { encoding: 'utf8' })
  const verdicts = [...stdout.slice(0, stdout.indexOf('Failures:')).matchAll(/^([✔✘]) .*\/(.+)\.test\.ts/gm)]
  assert.equal(
    verdicts.map(([, mark, name]) => `${mark} ${name}`),
    [
      '✔ a-first',
      '✘ b-failing',
      '✔ c-same-process',
      '✘ d-exit',
      '✔ e-last',
      '✘ f-changes-a-limit',
      '✔ g-original-limits',
    ],
  )
  assert.match(stdout, /f-changes-a-limit.*\n +the file did not restore API_LIMITS/)
})

test('unknown flags are refused', () => {
  const result = run('--lnog')
  assert.is(result.status, 1)
  assert.match(result.text, /Unknown option '--lnog'/)
})

test.run()
