// runs in CI
/** The output that the README quotes is what `musig verify sig` prints, apart from ids and figures. */
import { readFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Bench, jsonOf } from '../commands/musig.js'
import { until } from '../until.js'

const README = readFileSync(new URL('../../README.md', import.meta.url), 'utf8')
const bench = new Bench()

test.after(async () => {
  await bench.here(['cluster', 'down'])
  bench.remove()
})

/** Replaces what differs from run to run: the batch's id, and which and how many votes were counted. */
function withoutFigures(line: string): string {
  return line
    .replace(/\b[0-9a-f]{16}\b/, 'ID')
    .replace(/\d+ % {2}[█·]{24}┃[█·]{7}/, 'SCORE')
    .replace(/\d+(?= of 31| votes were)/g, 'N')
    .replace(/^((?:signers|absent) +)\d[\d–, ]*\d/, '$1LIST')
}

test('verify sig prints every line that the README quotes, in that order', async () => {
  const [, quoted = ''] = /^musig verify sig\n```\n.*?```text\n(.*?)\n```/ms.exec(README) ?? []
  assert.match(quoted, /^Valid: /)
  // As in the quotation, some votes must be missing, and the others must decide the batch.
  const up = await bench.here(['cluster', 'up', '-n', '31', '--byzantine', '10:silent,25:silent'])
  assert.is(up.code, 0, up.stderr)
  let attempt = 0
  const isFast = async () =>
    jsonOf(await bench.here(['tx', 'submit', '--deps', `acct:${attempt++}`, '--to', '0', '--json']))['path'] === 'fast'
  await until('a transaction takes the fast path', isFast, 90_000)
  const { stdout } = await bench.process(['verify', 'sig'])
  const expected = quoted.split('\n').map(withoutFigures)
  const printed = stdout.split('\n').map(withoutFigures)
  assert.equal(
    printed.filter((line) => expected.includes(line)),
    expected,
    stdout,
  )
})

test.run()
