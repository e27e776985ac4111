/** The loads of docs/performance.md, and how long and how often each is measured. */

export const METHOD = {
  turns: 3,
  /** Node compiles a signer's code while it runs. */
  warmUpSeconds: 8,
  /** Signers postpone some hashing, so a short run hides a part of their work. */
  sustainedSeconds: 60,
  seconds: 8,
  latencySeconds: 3,
  callers: 1000,
  application: { callers: 200, coldSeconds: 10, warmUpSeconds: 1, seconds: 6 },
  service: { callers: 100, warmUpSeconds: 4, seconds: 4 },
  customers: { callers: 100, warmUpSeconds: 15, seconds: 10 },
  mediumSigners: 31,
  largeSigners: 127,
}

export type Method = typeof METHOD

export const TRIAL_METHOD: Method = {
  turns: 1,
  warmUpSeconds: 0.5,
  sustainedSeconds: 0.5,
  seconds: 0.5,
  latencySeconds: 0.5,
  callers: 50,
  application: { callers: 20, coldSeconds: 0.5, warmUpSeconds: 0, seconds: 0.5 },
  service: { callers: 10, warmUpSeconds: 0.5, seconds: 0.5 },
  customers: { callers: 10, warmUpSeconds: 0.5, seconds: 0.5 },
  mediumSigners: 9,
  largeSigners: 9,
}

/** What the callers of a service do. Independent callers each have their own `Client`. */
export interface Traffic {
  operation: 'read' | 'fresh read' | 'order' | 'order with a key search'
  isIndependent?: true
  /** Customers are independent, have the role `user`, and connect by TLS. */
  isCustomer?: true
}

/** One row of a table. */
export interface Side {
  label: string
  system: 'musig' | 'earlier release' | 'etcd'
  /** The flags of `cluster up`, besides those of the load. */
  cluster: string
  /** Further flags of `bench`. */
  bench?: string
  /** The file in `shop/` that the cluster runs. */
  shop?: string
  traffic?: Traffic
  hasSignerDown?: true
}

export interface Load {
  /** What `--only` matches. */
  name: string
  title: string
  type: 'application' | 'service' | 'customers' | 'throughput' | 'latency' | 'conflicts'
  /** The flags of `cluster up` that all sides share. */
  cluster: string
  /** The others are compared with the first. */
  sides: readonly Side[]
  /** The duration of a benchmark, or the command to time instead. For a throughput or a latency. */
  measure?: number | 'cluster up' | 'tx submit'
}

const ONE_THIRD = '--tolerance 1/3'
const FOUR: Side = { label: 'musig', system: 'musig', cluster: `-n 4 ${ONE_THIRD}` }
const EARLIER_FOUR: Side = { ...FOUR, label: 'earlier release', system: 'earlier release' }
const ETCD: Side = { label: 'etcd', system: 'etcd', cluster: '' }
const RELEASES: readonly Side[] = [
  { label: 'musig', system: 'musig', cluster: '' },
  { label: 'earlier release', system: 'earlier release', cluster: '' },
]

const variantOf = (side: Side, label: string, changes: Partial<Side> = {}): Side => ({
  ...side,
  ...changes,
  label,
})

const SERVICE: Record<string, Traffic> = {
  'reads, one client': { operation: 'read' },
  'reads, independent clients': { operation: 'read', isIndependent: true },
  '`fresh` reads, one client': { operation: 'fresh read' },
  'orders, independent clients': { operation: 'order', isIndependent: true },
  "orders with `deps: 'auto'`, one client": { operation: 'order with a key search' },
}

const CUSTOMERS: Record<string, Traffic> = {
  "varied orders with `deps: 'auto'`": { operation: 'order with a key search', isCustomer: true },
  'reads of an unchanged account': { operation: 'read', isCustomer: true },
}

const shopSides = (rows: Record<string, Traffic>, shop = 'by-hand.ts'): Side[] =>
  Object.entries(rows).map(([label, traffic]) => variantOf(FOUR, label, { shop, traffic }))

export function loadsOf({ sustainedSeconds, seconds, latencySeconds, mediumSigners, largeSigners }: Method): Load[] {
  const append = '--pack 1 --machine append'
  const medium = { cluster: `-n ${mediumSigners} --machine append`, sides: RELEASES }
  return [
    {
      ...{ name: 'application', title: 'Shop orders', type: 'application', cluster: '--pack 1 --retention 1d' },
      sides: [
        variantOf(FOUR, 'validation by hand', { shop: 'by-hand.ts' }),
        variantOf(FOUR, 'validation with zod', { shop: 'with-zod.ts' }),
      ],
    },
    {
      ...{ name: 'service', title: 'The shop', type: 'service', cluster: '--pack 1 --retention 1d' },
      sides: shopSides(SERVICE),
    },
    {
      name: 'customers',
      title: 'Customers',
      type: 'customers',
      cluster: '',
      sides: shopSides(CUSTOMERS, 'with-articles.ts'),
    },
    {
      ...{ name: 'append', title: '`append`, sustained', type: 'throughput', cluster: append },
      measure: sustainedSeconds,
      sides: [FOUR, ETCD, EARLIER_FOUR, variantOf(FOUR, 'one signer down', { hasSignerDown: true })],
    },
    {
      ...{ name: 'options', title: '`append`', type: 'throughput', cluster: append, measure: seconds },
      sides: [
        FOUR,
        variantOf(FOUR, 'default tolerance', { cluster: '-n 4' }),
        variantOf(FOUR, 'default tolerance, six signers', { cluster: '-n 6' }),
        variantOf(FOUR, 'not verified', { bench: '--no-verify' }),
        variantOf(FOUR, 'fair order', { cluster: `${FOUR.cluster} --order fair` }),
      ],
    },
    {
      ...{ name: 'deployed', title: '`documents` with retention', type: 'throughput', measure: seconds },
      cluster: '--pack 1 --machine documents --retention 1d',
      sides: [FOUR, EARLIER_FOUR],
    },
    {
      ...{ name: 'transfers', title: 'Signed ledger transfers', type: 'throughput', measure: seconds },
      cluster: '--pack 1 --machine ledger',
      sides: [FOUR, EARLIER_FOUR],
    },
    { name: 'medium', title: `\`append\`, n = ${mediumSigners}`, type: 'throughput', ...medium, measure: seconds },
    {
      ...{ name: 'lone', title: 'A lone transaction', type: 'latency', cluster: append, measure: latencySeconds },
      sides: [FOUR, EARLIER_FOUR, ETCD, variantOf(FOUR, 'one signer down', { hasSignerDown: true })],
    },
    { name: 'start', title: `\`cluster up\`, n = ${mediumSigners}`, type: 'latency', ...medium, measure: 'cluster up' },
    { name: 'command', title: `\`tx submit\`, n = ${mediumSigners}`, type: 'latency', ...medium, measure: 'tx submit' },
    {
      ...{ name: 'conflicts', title: `Four conflicts, n = ${largeSigners}`, type: 'conflicts' },
      cluster: `-n ${largeSigners} --machine append`,
      sides: [
        variantOf(FOUR, 'musig', { cluster: ONE_THIRD }),
        variantOf(FOUR, 'default tolerance, with the guard', { cluster: '' }),
      ],
    },
  ]
}
