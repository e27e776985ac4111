/** The files of a cluster whose page is public. Its tokens have the default limits. */
import { readdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Client } from '../../../../src/index.js'
import { addToken } from '../../../../src/lib/node/api/access/token-file.js'
import { checkMachineFile } from '../../../../src/lib/node/execution/state-machine-loader.js'
import { ticketFor } from '../../../../src/lib/protocol/contract/credentials.js'
import type { ManifestContent } from '../../../../src/lib/protocol/model/manifest.js'
import { nodeEd25519 } from '../../../../src/lib/system/crypto/ed25519.js'
import { clusterFiles, TOKEN } from '../../cluster-fixture.js'
import { newFolder } from '../../execution/keyed/runtime-bench.js'
import { secretKeyOf, timeoutMs } from './user-cluster.js'

const applicationWith = (slowSteps: number) => `import 'musig:sandbox'
function work() {
  let sum = 0
  for (let i = 0; i < ${slowSteps}; i++) sum += i
  return sum
}
export function apply({ payload }, state) {
  const { calls = [], bid, isSlow } = JSON.parse(new TextDecoder().decode(payload))
  for (const [method, ...rest] of calls) state[method](...rest)
  if (bid) {
    const [lot] = [state.get('lot:vase'), state.get('sold')]
    if (bid >= lot.reserve) state.set('sold', true)
  }
  return { ok: true, result: isSlow ? work() : null }
}
const READS = { 'lot:vase': ['lot:vase'], report: [], count: { prefix: 'item:' } }
export const keysOf = (path) => READS[path]
export const query = (path, values) => (path === 'report' ? work() : (values.get(path)?.title ?? values.size))
`

export function ticketOf(token: string, secretKey: Uint8Array, account: string): string {
  const claims = { publicKey: nodeEd25519.publicKey(secretKey), account, expiresAtMs: Date.now() + 3_600_000 }
  return ticketFor(token, claims, nodeEd25519)
}

export type PublicShop = Awaited<ReturnType<typeof publicShop>>

/** `slowSteps` is the length of the loop in the slowest query and the slowest transaction. */
export async function publicShop(n: number, slowSteps: number, settings: Partial<ManifestContent> = {}, hasTls = true) {
  const machineFile = join(newFolder(), 'shop.mjs')
  writeFileSync(machineFile, applicationWith(slowSteps))
  const machine = await checkMachineFile(machineFile)
  const files = await clusterFiles(n, 'shop', hasTls ? '127.0.0.1' : undefined, 0, {
    machine,
    timeBoundMs: 60_000,
    ...settings,
  })
  const { manifest } = files
  const access = join(files.folder, 'access.json')
  const addresses = files.addresses.map((address) => (hasTls ? address.replace('http:', 'https:') : address))
  const add = (name: string, more = {}) => addToken(access, { name, role: 'user', perSecond: 1000, ...more })
  const tokens = {
    login: await add('login'),
    page: await add('page'),
    readOnly: await add('readOnly', { readOnly: true }),
  }
  const operator = new Client({ addresses, manifest, token: TOKEN })
  const clients = [operator]
  const run = async (...calls: unknown[][]) => {
    const { receipt } = await operator.submitJson({ calls }, { deps: 'auto', timeoutMs })
    if (!receipt.ok) throw new Error(receipt.reason)
  }
  return {
    addresses,
    manifest,
    tokens,
    operator,
    run,
    configs: files.configs.map((config, index) => ({
      ...config,
      machineFile,
      access,
      ...(hasTls && { api: addresses[index] }),
      listedPeersOnly: true,
    })),
    /** By default, the client has a ticket for an account of its own. */
    clientOf(name: string, token = ticketOf(tokens.login, secretKeyOf(name), name)): Client {
      const client = new Client({ addresses, manifest, token, user: { secretKey: secretKeyOf(name) } })
      clients.push(client)
      return client
    },
    async stock(reserve: number): Promise<void> {
      const grants = ['item:', 'lot:', 'photo', 'report', 'count'].map((path) => [
        'grant',
        'all',
        path,
        { prefix: true },
      ])
      await run(...grants, ['set', 'lot:vase', { title: 'Vase', reserve }], ['set', 'photo', 'x'.repeat(200_000)])
      const shelf = (at: number) => Array.from({ length: 64 }, (_, i) => ['set', `item:${64 * at + i}`, { price: i }])
      await Promise.all(Array.from({ length: 16 }, (_, at) => run(...shelf(at))))
    },
    storedBytes: () => files.configs.map(({ store }) => bytesIn(store)),
    remove(): void {
      for (const client of clients) client.close()
      files.remove()
    },
  }
}

function bytesIn(folder: string): number {
  const sizeOf = (name: string) => statSync(join(folder, name), { throwIfNoEntry: false })?.size ?? 0
  return readdirSync(folder, { recursive: true, encoding: 'utf8' }).reduce((sum, name) => sum + sizeOf(name), 0)
}
