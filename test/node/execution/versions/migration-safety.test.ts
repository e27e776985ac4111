// runs in CI
/** A rehearsal finds a migration that is not deterministic, and data versions make it run once. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { runsMigration } from '../../../../src/lib/node/execution/versions/data-version.js'
import { rehearseMigration } from '../../../../src/lib/node/replica/migration-rehearsal.js'
import { checkDataVersion } from '../../../../src/lib/tools/cluster/reconfiguration/check-data-version.js'
import { codeOf, newFolder } from '../keyed/runtime-bench.js'

async function rehearse(body: string) {
  const { digest, file } = await codeOf(`export function apply() {}; export const migrate = (key, n) => ${body}`)
  async function* entries() {
    yield [...'bcdefg'].map((key, n) => [key, `${n}`] as const)
  }
  return rehearseMigration({ name: `${digest}/5/keyed`, file }, { type: 'entries', entries: entries() }, newFolder())
}

test('a rehearsal counts the changes, and gives a few examples of each kind', async () => {
  const { changes } = await rehearse("key === 'c' ? [['a', n], ['z', n]] : [[key, 100 * n]]")
  assert.equal([changes?.changed, changes?.added, changes?.removed], [4, 2, 1])
  assert.equal(
    changes?.examples.map(({ key, before, after }) => `${key} ${before} ${after}`),
    ['a null 1', 'c 1 null', 'd 2 200', 'e 3 300', 'f 4 400', 'z null 1'],
  )
})

test('a rehearsal refuses a migration that reads as little of the clock as the year', async () => {
  const refusal = await rehearse('[[key, new Date().getUTCFullYear()]]').then(String, String)
  assert.match(refusal, /not deterministic: two runs gave the key “b” the values \d{4} and \d{4}/)
})

test('data versions decide whether migrate runs, and doubtful upgrades get a warning or an error', () => {
  // “2m” is a file with dataVersion 2 and a migration.
  const formatOf = (text: string) => ({ version: Number.parseInt(text, 10) || null, hasMigration: text.endsWith('m') })
  const cases: [running: string, next: string, rules: number, runs: boolean, message: RegExp][] = [
    ['', 'm', 5, true, /^$/],
    ['m', 'm', 5, true, /^migrate will run, and may repeat/],
    ['m', '2m', 5, true, /^migrate will run, and may repeat/],
    ['m', '1m', 5, false, /^$/],
    ['1', '2m', 5, true, /^$/],
    ['2m', '2m', 5, false, /^$/],
    ['2m', '2m', 4, true, /^error: migrate would run/],
    ['1', '1m', 5, false, /^the new function migrate or migrateTimer will not run/],
    ['1', '2', 5, false, /without a function migrate/],
    ['1', '3m', 5, true, /gets values of version 1$/],
    ['2m', '1', 5, false, /^error: the data has version 2/],
    ['2m', 'm', 5, true, /^error: .* no dataVersion/],
  ]
  for (const [from, to, rules, runs, expected] of cases) {
    const [running, next, name] = [formatOf(from), formatOf(to), `sha256:ab/${rules}/keyed`]
    let message: string
    try {
      message = checkDataVersion({ running, next }, name, 'file') ?? ''
    } catch (error) {
      message = `error: ${(error as Error).message}`
    }
    assert.is(runsMigration(running, next, name), runs, `${from} to ${to}`)
    assert.match(message, expected)
  }
  assert.ok(runsMigration(undefined, formatOf('1m'), 'sha256:ab/5/keyed'))
})

test.run()
