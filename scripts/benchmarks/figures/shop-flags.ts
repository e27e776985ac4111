/** Prepares the application in `shop/` for a cluster and a benchmark. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { toHex } from '../../../src/lib/base/bytes.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import type { Account, Settings } from './shop/shop.js'
import { ARTICLES, PRICE, secretKeys } from './shop/workload.mjs'

const pathOf = (name: string) => fileURLToPath(new URL(`shop/${name}`, import.meta.url))

/** Writes the bundle and the initial values into a folder, and returns the flags of `cluster up`. */
export async function shopClusterFlags(entry: string, folder: string, { hasUsers = false } = {}): Promise<string[]> {
  const [machine, values] = [join(folder, 'shop.mjs'), join(folder, 'values.json')]
  await build({
    entryPoints: [pathOf(entry)],
    outfile: machine,
    banner: { js: "import 'musig:sandbox';" },
    bundle: true,
    format: 'esm',
    platform: 'neutral',
    target: 'es2023',
  })
  const settings: Settings = { feePercent: 3, currency: 'EUR', openRegions: ['america', 'europe'] }
  const accounts = secretKeys.map((key, i): [string, Account] => [
    `account:customer-${i}`,
    { owner: toHex(nodeEd25519.publicKey(key)), name: `Customer ${i}`, region: 'europe', balance: 1e12 },
  ])
  const grants = hasUsers ? accounts.map(([key, { owner }]) => [`musig:reader:${owner}`, [key]]) : []
  const articles = hasUsers ? Array.from({ length: ARTICLES }, (_, i) => [`article:item-${i}`, PRICE]) : []
  writeFileSync(values, JSON.stringify({ settings, ...Object.fromEntries([...accounts, ...grants, ...articles]) }))
  return ['--machine', machine, '--initial-values', values]
}
