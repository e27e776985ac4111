/** A dry run explains a transaction or finds its keys, and an exception names its source line. */
import { transformSync } from 'esbuild'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { loadWithDryRuns } from '../../../src/lib/node/execution/keyed/dry-run.js'
import type { MachineHost } from '../../../src/lib/node/execution/threads/machine-host.js'
import { SourceLines } from '../../../src/lib/node/execution/threads/source-lines.js'
import type { DryRunResponse } from '../../../src/lib/protocol/contract/dry-run.js'
import { SYNCHRONOUS_RULES } from '../../../src/lib/protocol/machines/state-machine-versions.js'
import { jsonOf } from '../../commands/musig.js'
import { loadSandbox } from '../../node/execution/sandbox/load-sandbox.js'
import { withCounters } from './reconfiguration/counter-cluster.js'
import { bench } from './reconfiguration-fixture.js'

const SOURCE = `interface Unused {
  field: number
}
export function apply({ payload, deps }, state) {
  const key: string = new TextDecoder().decode(payload) || 'a'
  if (key === 'bug') throw new Error('no such thing')
  if (key === 'named') return { ok: deps.length === 1, reason: 'name one key' }
  state.set(key, (state.get(key) ?? 0) + 1)
  return { ok: true, result: state.get(key) }
}`

test.after(() => bench.remove())

test('a dry run shows changes, budget, undeclared key and exception, and leaves no trace', () =>
  withCounters('dry', async (cluster) => {
    const banner = "import 'musig:sandbox';"
    const { code } = transformSync(SOURCE, { loader: 'ts', sourcefile: '../src/app.ts', sourcemap: 'inline', banner })
    await cluster.musig('cluster', 'up', '-n', '1', '--machine', bench.file('app.mjs', code))
    await cluster.count('a')
    const submit = (...args: string[]) => bench.musig(['tx', 'submit', ...args, '--deps', 'a', '--cluster', 'dry'])
    const { changes, budget } = jsonOf(await submit('a', '--dry-run', '--json')) as unknown as DryRunResponse
    assert.equal(changes, [{ key: 'a', before: 1, after: 2 }])
    assert.ok(budget && budget.used.steps > 0 && budget.used.steps < budget.limit.steps)
    const undeclared = await submit('b', '--dry-run')
    assert.is(undeclared.code, 1)
    assert.match(undeclared.stdout, 'Undeclared key: b ')
    const exception = 'Exception: no such thing\n    at apply (src/app.ts:6:'
    assert.match((await submit('bug', '--dry-run')).stdout, exception)
    const { transactions, machine } = await cluster.client.briefStatus()
    assert.equal([transactions, machine.failures, await cluster.client.query('a')], [1, {}, 1])
    assert.match((await submit('bug')).stdout, exception)

    const auto = (...args: string[]) => bench.musig(['tx', 'submit', ...args, '--deps', 'auto', '--cluster', 'dry'])
    assert.match((await auto('b', '--dry-run')).stdout, 'Keys: b\nSucceeds with 1')
    const { deps, attempts, verified, receipt } = jsonOf(await auto('b', '--json'))
    assert.equal([deps, attempts, verified, receipt], [['b'], 1, true, { ok: true, result: 1 }])
    assert.match((await auto('bug')).stdout, exception)
    // An application that takes its key from `deps` still gets a key that is named auto.
    const named = await auto('named', '--json')
    assert.equal(jsonOf(named).position, { auto: 2 })
    assert.match(named.stderr, 'write --deps auto,auto')
    assert.match((await auto('b', '--deps', 'auto')).stdout, 'not among its')
  }))

test('under released rules, a dry run explains an invalid key and the receipt keeps its text', async () => {
  const version = SYNCHRONOUS_RULES
  const code = loadSandbox("export const apply = (_, state) => state.get('k'.repeat(129))", { version })
  const functions = await loadWithDryRuns({
    code,
    version,
    begin() {},
    recordOutput: () => () => [],
  } as unknown as MachineHost)
  const [payload, nonce, id] = [Uint8Array.of(1), Uint8Array.of(1), '00'.repeat(32)]
  const transaction = { deps: ['a'], payload, nonce, client: null, expiry: null, signature: null }
  const position = { txId: id, batchId: id, index: 0, heights: new Map() }
  const { receipt, exception } = await functions.dryRun({ transaction, position }, [])
  const reason = 'the transaction uses an invalid key, which is not among its dependency keys'
  assert.equal(receipt, { ok: false, reason })
  assert.match(exception?.message ?? '', /“k+…” of 129 bytes/)
})

test('a malformed source map leaves the positions of the bundle', () => {
  const error = Object.assign(new Error(), { stack: 'Error\n    at f (application.js:2:3)\n    at g (sandbox.js:1:1)' })
  const maps = [
    '',
    '{',
    'null',
    '{"sections":[]}',
    ...['AAAA', 'g', '!;,', ''].map((text) => `{"sources":[7],"mappings":"${text}"}`),
  ]
  for (const map of maps) {
    const content = Buffer.from(`//# sourceMappingURL=data:application/json;base64,${btoa(map)}`)
    assert.equal(new SourceLines({ file: '/store/app.js', content }).framesOf(error), ['f (app.js:2:3)'], map)
  }
})

test.run()
