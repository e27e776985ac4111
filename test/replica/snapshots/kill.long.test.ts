// runs in CI
// time limit: 600 s
/** A signer that is killed while it installs a snapshot has either its old state or the new one. */
import { execFile } from 'node:child_process'
import { cpSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { newTransaction, putPayload } from '../../../src/index.js'
import { Client } from '../../../src/lib/client/client.js'
import type { SignerConfig } from '../../../src/lib/node/signer/signer-config.js'
import { bundled } from '../../bundled-scripts.js'
import { clusterFiles, TOKEN } from '../../node/cluster-fixture.js'
import { startLives } from '../../node/signers-fixture.js'
import { until } from '../../until.js'

const SIGNER = await bundled(new URL('dying-signer.ts', import.meta.url))
const AWAY = 4
const WAIT_MS = 180_000
/** The steps that must occur, in order, each with the state that a crash after it leaves. */
const STEPS = {
  'created values': 'old',
  'renamed values': 'old',
  'created outlines-N': 'old',
  'created base.new': 'old',
  'renamed base.new': 'new',
  'deleted values': 'new',
  'renamed incoming-N': 'new',
}

function runUntilKilled(config: SignerConfig, survived: readonly string[]): Promise<string> {
  const args = [SIGNER, JSON.stringify(config), JSON.stringify(survived)]
  return new Promise((resolve, reject) =>
    execFile(process.execPath, args, { timeout: WAIT_MS }, (error, step) =>
      error?.signal === 'SIGKILL' ? resolve(step) : reject(error),
    ),
  )
}

test('kill -9 at each step of installing a snapshot loses nothing', async () => {
  const files = await clusterFiles(5, 'install', undefined, 0, { machine: 'documents/5', retentionSeconds: 2 })
  const config = files.configs[AWAY] as SignerConfig
  const client = new Client({ addresses: files.addresses, token: TOKEN })
  const signers = await Promise.all(files.configs.map((_, index) => startLives(files, index)))
  const status = (from: number) => client.status({ from })
  let written = 0
  const put = (to: number) =>
    client.submit(newTransaction(files.manifest, putPayload(`d${written++}`, written)), { to, timeoutMs: 60_000 })

  /** Starts a copy of the store, with a copy of the rollback-protection file beside the key. */
  async function digestOfCopy(): Promise<string> {
    const copy = { ...config, store: join(files.folder, 'copy'), key: join(files.folder, 'copy.json') }
    cpSync(config.store, copy.store, { recursive: true })
    for (const suffix of ['', `.${files.manifest.clusterId.slice(0, 8)}.history`])
      cpSync(config.key + suffix, copy.key + suffix)
    const signer = await startLives({ ...files, configs: [copy] }, 0)
    const { machineDigest, lost } = await status(AWAY).finally(() => signer.end())
    rmSync(copy.store, { recursive: true })
    assert.is(lost, null)
    return machineDigest
  }

  try {
    await until('ready', async () => (await status(AWAY)).health === 'ready', WAIT_MS)
    await until('a base checkpoint', async () => (await put(AWAY)) && (await status(AWAY)).pruned > 1, WAIT_MS)
    const old = await status(AWAY)
    await signers.pop()?.end()
    await put(0)
    const { executed } = await status(0)
    const havePruned = async () =>
      (await Promise.all([0, 1, 2, 3].map(status))).every(({ pruned }) => pruned > executed)
    await until('the others have pruned', async () => (await put(0)) && havePruned(), WAIT_MS)
    const names = new Map([
      [old.machineDigest, 'old'],
      [(await status(0)).machineDigest, 'new'],
    ])

    const found: Record<string, string | undefined> = {}
    while (!('renamed incoming-N' in found)) {
      const step = await runUntilKilled(config, Object.keys(found))
      found[step] = names.get(await digestOfCopy())
      assert.ok(found[step], step)
    }
    assert.equal(
      Object.entries(found).filter(([step]) => step in STEPS),
      Object.entries(STEPS),
    )

    signers.push(await startLives(files, AWAY))
    await until('it votes', async () => (await status(AWAY)).health === 'ready', WAIT_MS)
    await signers.shift()?.end()
    assert.ok((await put(AWAY)).receipt?.ok, 'the quorum needs its vote')
    for (let i = 0; i < written - 1; i++)
      assert.equal(await client.query(`doc:d${i}`, { from: AWAY }), await client.query(`doc:d${i}`, { from: 1 }))
    assert.not(readdirSync(config.store).some((name) => name.startsWith('incoming')))
  } finally {
    client.close()
    for (const signer of signers) await signer.end()
    files.remove()
  }
})

test.run()
