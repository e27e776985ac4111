// time limit: 600 s
/** The auction runs for 30 epochs through faults, and is audited after its cluster is deleted. */
import assert from 'node:assert/strict'
import { cpSync, existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import type { Client, ValidHistory } from '../../../src/index.js'
import { epochFileName } from '../../../src/lib/node/replica/history/epoch-file.js'
import { LiveCluster } from '../../commands/live-cluster.js'
import { until } from '../../until.js'

const EPOCHS = 30
const SIGNERS = ['cluster', 'up', '-n', '4', '--tolerance', '1/3']
const MIGRATION = `export const dataVersion = 2
export const migrate = (key, value) => [[key, key.startsWith('lot:') ? { ...value, currency: 'EUR' } : value]]`

const cluster = new LiveCluster()
const at = (name: string): string => join(cluster.folder, name)
const example = (name: string): string => fileURLToPath(new URL(`../../../examples/auction/${name}`, import.meta.url))
const upgrade = cluster.file('auction-2.mjs', `${readFileSync(example('auction.mjs'), 'utf8')}\n${MIGRATION}\n`)
test.after(() => cluster.end())

async function send(client: Client, user: string, request: object): Promise<string> {
  const secretKey = new Uint8Array(32).fill(user.charCodeAt(0))
  const { receipt, txId } = await client.submitJson(
    { user, ...request },
    { deps: 'auto', secretKey, timeoutMs: 50_000 },
  )
  assert.ok(receipt?.ok, JSON.stringify(receipt))
  return txId
}

/** Returns what the audit has to find. */
async function runAuction(client: Client) {
  const status = () => client.status({ from: 0 })
  const story = [await send(client, 'ann', { op: 'offer', lot: 'vase', seconds: 20 })]
  story.push(await send(client, 'ben', { op: 'bid', lot: 'vase', amount: 10 }))
  story.push(await send(client, 'cay', { op: 'bid', lot: 'vase', amount: 20 }))
  await send(client, 'ann', { op: 'offer', lot: 'clock', seconds: 86_400 })
  let middle = { epoch: 0, amount: 0 }
  for (let amount = 1; amount <= 20 || (await status()).epoch < EPOCHS; amount++) {
    await send(client, 'ben', { op: 'bid', lot: 'clock', amount })
    const { epoch } = await status()
    if (amount === 8) {
      await until('the vase is sold', async () => Object(await client.query('lot:vase')).isSettled)
      await cluster.good(['machine', 'upgrade', upgrade, '--skip-rehearsal'])
    } else if (amount === 15) await cluster.good(['cluster', 'replace', '3'])
    else if (amount % 7 === 0) await until('an automatic epoch', async () => (await status()).epoch > epoch)
    else await cluster.good(['cluster', 'renew'])
    if (amount === 12) middle = { epoch, amount }
    if (amount % 5 !== 1) continue
    // The writer looks for closed epochs five times a second.
    await sleep(10 * amount)
    await cluster.good(['cluster', 'kill', 'peer:0'])
    await cluster.good(['cluster', 'restart', 'peer:0'])
  }
  await assert.rejects(client.certificate(story[0] ?? '', { from: 0 }), { code: 'NOT_FOUND' })
  const { epoch, machineDigest } = await status()
  await cluster.good(['cluster', 'renew'])
  let head = ''
  await until('the head and its file', async () => {
    head = String((await cluster.document(['cluster', 'status']))['head'])
    const last = Number.parseInt(head, 10)
    return last >= epoch && existsSync(join(at('history'), epochFileName(last)))
  })
  return { story, middle, head, machineDigest }
}

test('the folder alone gives the signers’ digest, a lot’s story, and a state that starts a cluster', async () => {
  await cluster.good(['keys', 'gen', '--kind', 'client', '--name', 'admin', '--insecure'])
  await cluster.good([
    ...[...SIGNERS, '--retention', '10s', '--peers', '1', '--sink', `history:${at('history')}`],
    ...['--machine', example('auction.mjs'), '--initial-values', example('initial-values.yaml')],
  ])
  cpSync(join(cluster.home, 'clusters/default/manifest.json'), at('manifest.json'))
  const client = cluster.client()
  const { story, middle, head, machineDigest } = await runAuction(client).finally(() => client.close())
  await cluster.good(['cluster', 'rm'])

  const verdict = (await cluster.document([
    ...['verify', 'history', at('history'), '--manifest', at('manifest.json'), '--head', head, '--key', 'lot:vase'],
    ...['--export', at('middle.jsonl'), '--export-epoch', `${middle.epoch}`],
  ])) as unknown as Required<ValidHistory>
  assert.ok(verdict.anchored && verdict.epoch >= EPOCHS)
  assert.equal(verdict.stateDigest, machineDigest)
  assert.deepEqual(
    verdict.versions.map(({ cause, transaction }) => (cause === 'transaction' ? transaction?.txId : cause)),
    [...story, 'timer', 'migration'],
  )
  const { bid, isSettled, currency } = Object(verdict.versions.at(-1)?.value)
  assert.deepEqual([bid, isSettled, currency], [{ user: 'cay', amount: 20 }, true, 'EUR'])

  await cluster.good([...SIGNERS, '--retention', '1d', '--machine', upgrade, '--genesis', at('middle.jsonl')])
  const restored = cluster.client()
  try {
    assert.equal(Object(await restored.query('lot:clock')).bid.amount, middle.amount)
    await send(restored, 'cay', { op: 'bid', lot: 'clock', amount: middle.amount + 1 })
  } finally {
    restored.close()
  }
})

test.run()
