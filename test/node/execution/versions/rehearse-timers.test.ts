// runs in CI
import { writeFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { machineFileName } from '../../../../src/lib/node/execution/machine-code.js'
import { DEFAULT_BUDGETS } from '../../../../src/lib/node/execution/sandbox/declaration.js'
import { rehearseMigration } from '../../../../src/lib/node/replica/migration-rehearsal.js'
import type { StoredEntry } from '../../../../src/lib/protocol/machines/keyed-state-machine.js'
import { keyedName } from '../../../../src/lib/protocol/machines/state-machine-versions.js'
import { newFolder } from '../keyed/runtime-bench.js'

const RENAMING = `import 'musig:sandbox'
export const apply = () => ({ ok: true }), migrate = (key, value) => [['v2:' + key, value]]
export function onTimer({ name, atMs }, state, { timeMs }) {
  if (state.get('v2:plan').price !== 3 || timeMs !== atMs) throw new Error('wrong state or time')
  return name === 'yearly' ? { ok: false, reason: 'closed' } : { ok: true }
}`

async function rehearse(source: string) {
  const file = `${newFolder()}/machine.mjs`
  writeFileSync(file, source)
  async function* entries(): AsyncIterable<StoredEntry[]> {
    const names = [...Array.from({ length: 150 }, (_, i) => `renew:${i}`), 'yearly']
    yield names.map((name) => [`musig:timer:${name}`, '{"atMs":9000000000000,"deps":["plan"]}'])
    yield [['plan', '{"price":3}']]
  }
  const name = keyedName(await machineFileName(file), DEFAULT_BUDGETS)
  const { timers } = await rehearseMigration({ name, file }, { type: 'entries', entries: entries() }, newFolder())
  assert.ok(timers)
  return timers
}

test('every timer is tried once, and a rare one is not hidden by the many before it', async () => {
  const { pending, tried, failed } = await rehearse(RENAMING)
  assert.equal([pending, tried, failed.count, failed.examples.length], [151, 151, 151, 100])
  assert.match(JSON.stringify(failed.examples[1]), /yearly.*v2:plan/)
})

test('timers are tried as they are after the migration, and a refusal is not a failure', async () => {
  const { failed, refused } = await rehearse(`${RENAMING}
export const migrateTimer = (timer) => ({ ...timer, deps: ['v2:plan'] })`)
  assert.equal([failed.count, refused], [0, { count: 1, examples: [{ name: 'yearly', reason: 'closed' }] }])
})

test.run()
