// runs in CI
/** The rehearsal refuses a file that would stop counting the rows of sealed values. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { holdKey } from '../../../src/lib/app/machine/sealed/records.js'
import type { Client } from '../../../src/lib/client/client.js'
import { newMachineName } from '../../../src/lib/node/execution/state-machine-loader.js'
import type { StoredEntry } from '../../../src/lib/protocol/machines/keyed-state-machine.js'
import { rehearseMachineStep } from '../../../src/lib/tools/cluster/reconfiguration/rehearse-machine-step.js'
import { bundleOfText, failureOf } from '../notes-kit.js'
import { dealsFile, openDeals } from './companies.js'

const terms = `ann@north#${'0'.repeat(64)}`
const key = 'in:public:deal:a'
const row: StoredEntry = [
  key,
  JSON.stringify({ id: 'a', 'musig:sealed': { key, sharing: { [terms]: [] } }, readers: [], terms }),
]
const hold = (rows: number): StoredEntry => [holdKey('north', '0'), JSON.stringify({ rows, sealed: terms })]
const running = await newMachineName(dealsFile())

const handWritten = (version: number) =>
  bundleOfText(`export const dataVersion = ${version}
    export const apply = () => ({ ok: true, result: null })
    export const migrate = (key, value) => [[key, value]]`)

async function rehearse(type: 'upgrade' | 'repair', file: string, version: number, state = [row, hold(1)]) {
  async function* entries() {
    for (const entry of state) yield [entry]
  }
  const exportState = () => ({ type: 'entries', header: { machine: running }, entries: entries() })
  const step = { type, machine: await newMachineName(file), transactions: [] }
  const formats = { running: { version: 1, hasMigration: true }, next: { version, hasMigration: true } }
  const source = { client: { exportState } as unknown as Client, from: 0, signal: new AbortController().signal }
  return failureOf(() => rehearseMachineStep({ ...source, step, formats, file, onProgress() {} }))
}

test('a file that knows no sealed values is refused with or without a migration, and as a repair', async () => {
  const refusal = /nothing was ordered: the row “in:public:deal:a” has a sealed value.*clear those fields/
  for (const version of [1, 2]) assert.match(await rehearse('upgrade', handWritten(version), version), refusal)
  assert.match(await rehearse('repair', handWritten(1), 1), refusal)
  assert.is(await rehearse('upgrade', dealsFile(2), 2), 'no error')
})

test('neither a planted record nor a hold whose rows are gone blocks such a file', async () => {
  for (const state of [[row, hold(0)], [hold(1)]])
    assert.is(await rehearse('upgrade', handWritten(1), 1, state), 'no error')
})

test('a repair must keep the sealed fields', async () => {
  assert.match(await rehearse('repair', dealsFile(1, 'undeclared'), 1), 'a repair must keep the sealed fields')
  assert.is(await rehearse('repair', dealsFile(1, 'rebuilt'), 1), 'no error')
})

test('the test kit refuses such a file too, until no row has a sealed value', async () => {
  const app = await openDeals()
  const ann = app.signIn('ann@north')
  ann.submit('save', { id: 'a', readers: [], terms: await ann.seal('secret') })
  const upgrade = (version: number) => failureOf(() => app.kit.upgrade(handWritten(version)))
  for (const version of [1, 2]) assert.match(await upgrade(version), 'knows no sealed values')
  ann.submit('save', { id: 'a', readers: [] })
  assert.is(await upgrade(2), 'no error')
})

test.run()
