/** The two versions of the benchmark's shop: their files, initial values, customers and keys. */
import { createHash } from 'node:crypto'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { buildSync } from 'esbuild'
import { type Account, storedKey } from '../../../src/app.js'
import { deviceKey } from '../../../src/lib/app/keys.js'
import { toHex } from '../../../src/lib/base/bytes.js'
import type { Json } from '../../../src/lib/base/canonical-json.js'
import { nodeEd25519 } from '../../../src/lib/crypto/ed25519.js'
import { bundleOptions } from './bundle-options.js'

export const START_BALANCE = 1e12
export const SETTINGS = { feeBps: 250, currency: 'EUR', regions: { eu: true, us: true, asia: false }, maxQuantity: 100 }

export interface Customer {
  name: string
  account: Account
  secretKey: Uint8Array
  publicKey: string
}

export interface ShopVersion {
  label: string
  source: string
  initialValues(customers: readonly Customer[]): Record<string, Json>
  /** What the issuer sends before a customer can order. */
  enrolment?(customer: Customer): object
  keysOf(customer: Customer): string[]
}

export function customerNamed(name: string): Customer {
  const secretKey = new Uint8Array(createHash('sha256').update(`app shop ${name}`).digest())
  return { name, account: `${name}@shop`, secretKey, publicKey: toHex(nodeEd25519.publicKey(secretKey)) }
}

export const ISSUER = customerNamed('issuer')

const walletOf = (name: string) => ({ name: `Customer ${name}`, region: 'eu', balance: START_BALANCE })

export const VERSIONS: readonly ShopVersion[] = [
  {
    label: 'by hand',
    source: './shop-by-hand.ts',
    initialValues: (customers) => ({
      settings: SETTINGS,
      ...Object.fromEntries(
        customers.map(({ name, publicKey }) => [`acct:${name}`, { owner: publicKey, ...walletOf(name) }]),
      ),
    }),
    keysOf: ({ name }) => [`acct:${name}`, `orders:${name}`, 'settings'],
  },
  {
    label: 'with the library',
    source: './shop-with-library.ts',
    initialValues: (customers) => ({
      issuers: { shop: ISSUER.publicKey },
      rows: { settings: [SETTINGS], wallet: customers.map(({ name, account }) => ({ account, ...walletOf(name) })) },
    }),
    enrolment: ({ account, publicKey }) => ({ op: 'account.enrol', account, device: publicKey, signedInAtMs: 1 }),
    keysOf: ({ account, publicKey }) => [
      deviceKey(publicKey),
      storedKey('wallet', [account]),
      storedKey('orders', [account]),
      storedKey('settings', ['public']),
    ],
  },
]

export function orderOf({ name }: Customer, number: number) {
  const note = 'Please leave it with the neighbours.'
  return { op: 'order', user: name, item: `item-${number % 97}`, quantity: 1 + (number % 5), price: 1999, note }
}

/** Bundles a module whose imports are relative to this folder, and returns its file. */
export function bundle(contents: string, folder: string, usesZod: boolean): string {
  const outfile = join(folder, `shop-${createHash('sha256').update(contents).digest('hex').slice(0, 8)}.mjs`)
  const stdin = { contents, resolveDir: fileURLToPath(new URL('.', import.meta.url)) }
  buildSync({ ...bundleOptions, stdin, outfile, define: { USES_ZOD: `${usesZod}` } })
  return outfile
}
