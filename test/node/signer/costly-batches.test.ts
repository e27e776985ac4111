// runs in CI
/** A real signer accounts for slow transactions and for its records, also across a restart. */
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client, newTransaction } from '../../../src/index.js'
import { utf8 } from '../../../src/lib/base/bytes.js'
import { checkMachineFile } from '../../../src/lib/node/execution/state-machine-loader.js'
import { until } from '../../until.js'
import { clusterFiles } from '../cluster-fixture.js'
import { newFolder } from '../execution/keyed/runtime-bench.js'
import { startSigner } from '../signers-fixture.js'

test('slow transactions fill the share, and a restarted signer says that it is executing them', async () => {
  const folder = newFolder()
  const [machineFile, brake] = [join(folder, 'slow.mjs'), join(folder, 'brake')]
  writeFileSync(brake, '')
  writeFileSync(
    machineFile,
    `import { existsSync } from 'node:fs'
    export function apply({ deps }) {
      if (deps[0] === 'slow' && existsSync(${JSON.stringify(brake)})) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200)
      return { ok: true, result: null }
    }`,
  )
  const settings = { machine: await checkMachineFile(machineFile), tolerance: { a: 1, b: 3 }, timeBoundMs: 60_000 }
  const cluster = await clusterFiles(1, 'costly', undefined, 0, settings)
  const files = { configs: cluster.configs.map((config) => ({ ...config, machineFile })) }
  const client = new Client({ addresses: cluster.addresses, verify: false })
  let starting = startSigner(files, 0)
  try {
    const first = await starting
    const { role } = first.replica
    const payload = utf8('x'.repeat(100))
    await role.submit(Array.from({ length: 1100 }, () => newTransaction(cluster.manifest, { deps: ['slow'], payload })))
    await until('a full share', () => role.rootUsage[0]?.heldBackFor === 'work' && role.rootUsage[0].workMs > 0)
    assert.is(role.signer.components.proposer.queued.length > 0, true)
    assert.ok(Number(role.rootUsage[0]?.storedBytes) > 1024 * payload.length)
    await first.stop()

    starting = startSigner(files, 0)
    await until('the progress of the replay', async () => {
      const text = await client.status({ from: 0 }).catch(String)
      const left = /before its restart \(batches left: 1, transactions left: at least (\d+)/.exec(String(text))?.[1]
      return Number(left) < 1000
    })
    assert.is((await fetch(`${cluster.addresses[0]}/healthz`)).status, 503)
    rmSync(brake)
    const [usage] = (await starting).replica.role.rootUsage
    assert.equal([Number(usage?.workMs) > 0, usage?.waitingTransactions, usage?.waitingBytes], [true, 0, 0])
    assert.is((await client.status({ from: 0 })).executed, 1)
  } finally {
    rmSync(brake, { force: true })
    client.close()
    await (await starting).stop()
    cluster.remove()
  }
})

test.run()
