// time limit: 600 s
/** State sync streams a keyed state, so neither the new node nor its source needs memory for it. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client, newTransaction } from '../../../src/index.js'
import { checkMachineFile } from '../../../src/lib/node/execution/state-machine-loader.js'
import { heldMb } from '../../held-memory.js'
import { until } from '../../until.js'
import { clusterFiles, TOKEN } from '../cluster-fixture.js'
import { newFolder } from '../execution/keyed/runtime-bench.js'
import { peerStatus, type StartedPeer, startPeer, startSigner } from '../signers-fixture.js'

const STATE_MB = 256
const VALUE_BYTES = 16_384
const KEYS = (STATE_MB * 2 ** 20) / VALUE_BYTES
const KEYS_PER_REQUEST = 512
const timeoutMs = 300_000

/** Tiny transactions write incompressible values. */
const MACHINE = `import { createCipheriv } from 'node:crypto'
export function apply({ deps: [key] }, state, { txId }) {
  const stream = createCipheriv('aes-256-ctr', Buffer.from(txId, 'hex'), Buffer.alloc(16))
  state.set(key, stream.update(Buffer.alloc(${(VALUE_BYTES * 3) / 4})).toString('base64'))
  return { ok: true, result: null }
}`

test(`a peer starts from a snapshot of ${STATE_MB} MiB with less than half of that in memory`, async () => {
  const machineFile = join(newFolder(), 'large-values.mjs')
  writeFileSync(machineFile, MACHINE)
  const made = await clusterFiles(1, 'large', undefined, 0, { machine: await checkMachineFile(machineFile) })
  const files = { ...made, configs: made.configs.map((config) => ({ ...config, machineFile, snapshotEvery: 4 })) }
  const signer = await startSigner(files, 0)
  const client = new Client({ addresses: files.addresses, token: TOKEN, verify: false })
  const write = (key: number) =>
    newTransaction(files.manifest, { deps: [String(key).padStart(9, '0')], payload: new Uint8Array() })
  let peer: StartedPeer | undefined
  try {
    for (let first = 0; first < KEYS; first += KEYS_PER_REQUEST) {
      const writes = Array.from({ length: KEYS_PER_REQUEST }, (_, i) => write(first + i))
      const results = await client.submitAll(writes, { timeoutMs })
      assert.ok(results.every((result) => !(result instanceof Error) && result.receipt?.ok))
    }
    const { executed } = await client.status()
    await until('the snapshot has every value', async () => {
      await client.submit(write(0), { timeoutMs })
      return (await client.status()).pruned >= executed
    })
    const { machineDigest } = await client.status()

    const [beforeMb, samplesMb] = [heldMb(), [] as number[]]
    const started = await startPeer(files, 'peer', { machineFile, fromSnapshot: true })
    peer = started
    const hasState = async () => {
      samplesMb.push(heldMb())
      return (await peerStatus(started)).machineDigest === machineDigest
    }
    await until('the peer has the state of the signer', hasState, timeoutMs, 200)
    const growthMb = Math.max(...samplesMb) - beforeMb
    assert.ok(growthMb < STATE_MB / 2, `the memory grew by ${Math.round(growthMb)} MiB`)
  } finally {
    client.close()
    await peer?.stop()
    await signer.stop()
    files.remove()
  }
})

test.run()
