// runs in CI
// time limit: 300 s
/** Five signers under load move into the sandbox, and then meet each kind of runaway code. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { TemporaryCluster } from '../../../scripts/fault-tests/chaos/temporary-cluster.js'
import { Client, newTransaction } from '../../../src/index.js'
import { utf8 } from '../../../src/lib/base/bytes.js'
import { RUNAWAYS } from '../../node/execution/sandbox/runaways.js'
import { until } from '../../until.js'

const SIGNERS = [0, 1, 2, 3, 4]
const SOURCE = `const RUNAWAYS = { ${Object.entries(RUNAWAYS).map(([kind, [code]]) => `${kind}() { ${code} }`)} }
function run(call, text) {
  const [where, kind] = text.split(':')
  try { if (where === call) RUNAWAYS[kind]() } catch {}
}
export const check = ({ payload }) => run('check', new TextDecoder().decode(payload))
export const query = (path, values) => run('query', path) ?? values.get(path)
export function apply({ deps: [key], payload }, state) {
  state.set(key, (state.get(key) ?? 0) + 1)
  run('apply', new TextDecoder().decode(payload))
  return { ok: true, result: null }
}`

const cluster = new TemporaryCluster()
test.after(() => cluster.end(false))

test('runaway code in apply, check and query fails one call, and no signer halts', async () => {
  const [plain, sandboxed] = [join(cluster.home, 'plain.mjs'), join(cluster.home, 'sandboxed.mjs')]
  writeFileSync(plain, SOURCE)
  writeFileSync(sandboxed, `import 'musig:sandbox'\n${SOURCE}`)
  await cluster.up(['-n', '5', '--tolerance', '1/2', '--pack', '1', '--allow-unsandboxed', '--machine', plain])
  const client = new Client({ clusterFile: cluster.folder.file })
  const [manifest, pids] = [await client.manifest(), await cluster.pids()]
  const transactionOf = (text: string) => newTransaction(manifest, { deps: ['count'], payload: utf8(text) })
  const options = { timeoutMs: 120_000 }
  let [count, isLoading] = [0, true]
  async function add(): Promise<void> {
    for (const result of await client.submitAll(
      Array.from({ length: 50 }, () => transactionOf('add')),
      options,
    )) {
      assert.ok(!(result instanceof Error) && result.receipt?.ok, String(result))
      count++
    }
  }
  async function load(): Promise<void> {
    while (isLoading) await add()
  }
  async function runAway(): Promise<void> {
    for (const [signer, [kind, [, unit]]] of Object.entries(RUNAWAYS).entries()) {
      const reason = new RegExp(`exceeded its budget of \\d+ ${unit}`)
      const { receipt, verified } = await client.submit(transactionOf(`apply:${kind}`), { ...options, to: signer })
      assert.match(receipt?.ok === false ? receipt.reason : 'no failure', reason)
      assert.is(verified, true)
      const checked = client.submit(transactionOf(`check:${kind}`), { ...options, to: signer })
      assert.match(await checked.then(() => 'admitted', String), reason)
      assert.match(await client.query(`query:${kind}`, { from: signer }).then(() => 'answered', String), reason)
    }
  }
  try {
    await add()
    await cluster.upgrade(sandboxed)
    await Promise.all([load(), load(), runAway().finally(() => (isLoading = false))])
    await add()
    for (const from of SIGNERS)
      await until(`the count at signer ${from}`, async () => (await client.query('count', { from })) === count)
    const statuses = await Promise.all(SIGNERS.map((from) => client.status({ from })))
    assert.equal(
      statuses.map(({ health }) => health),
      SIGNERS.map(() => 'ready'),
    )
    assert.is(new Set(statuses.map(({ machineDigest }) => machineDigest)).size, 1)
    assert.equal(await cluster.pids(), pids)
  } finally {
    client.close()
  }
})

test.run()
