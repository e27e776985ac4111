/** The loads of docs/performance.md on real processes, and how long and how often each is measured. */

export const METHOD = {
  turns: 3,
  /** All runs share one cluster, because a signer needs thousands of orders to warm up. */
  application: { callers: 100, preheatSeconds: 45, warmUpSeconds: 2, seconds: 8 },
  customers: { callers: 100, warmUpSeconds: 15, seconds: 10 },
  local: { loneWrites: 15, conflictRounds: 5, callers: 100, warmUpSeconds: 4, seconds: 8 },
  etcd: {
    callers: 1000,
    /** Node compiles a signer's code while it runs. */
    warmUpSeconds: 8,
    /** Signers postpone some hashing, so a short run hides a part of their work. */
    seconds: 60,
    latencySeconds: 3,
  },
}

export type Method = typeof METHOD

export const TRIAL_METHOD: Method = {
  turns: 1,
  application: { callers: 5, preheatSeconds: 0.5, warmUpSeconds: 0.5, seconds: 0.5 },
  customers: { callers: 10, warmUpSeconds: 0.5, seconds: 0.5 },
  local: { loneWrites: 1, conflictRounds: 1, callers: 5, warmUpSeconds: 0.5, seconds: 3 },
  etcd: { callers: 50, warmUpSeconds: 0.5, seconds: 0.5, latencySeconds: 0.5 },
}

/** The flags of `cluster up` for the recommended settings, with one process for each signer. */
export const CLUSTER_FLAGS = '-n 4 --tolerance 1/3 --retention 1d --pack 1'

export type Operation = 'order' | 'read'

/** One row of a table. `shop` is the file in `shop/` that the cluster runs. */
export type Side = { label: string } & (
  | { type: 'library'; pagesPerCaller: number; perSecond?: number; takesStock?: true }
  | { type: 'customers'; shop: string; operation: Operation }
  | { type: 'local'; flags: string }
  | { type: 'append' }
  | { type: 'etcd' }
)

/** The figures of one row in one turn. */
export interface Run {
  perSecond: number
  /** The median latency. */
  latencyMs: number
  /** The processor time per transaction, summed over the nodes. */
  nodesCpuMs?: number | undefined
  clientCpuMs?: number
  /** The resident memory per signer. */
  memoryBytes?: number | undefined
  /** The number of transactions that were refused or ended with an error. */
  unsuccessful?: number
  /** The median time from sending an order until the customer's list shows it. */
  shownMs?: number | undefined
  /** How long `cluster up` took. */
  startMs?: number
  /** The median time until the last result of six conflicting transfers. */
  conflictMs?: number
}

/** The name of a table's markers in the page, and its name for `--only`. */
export type LoadName = 'application' | 'customers' | 'local' | 'etcd'

const CUSTOMERS = { type: 'customers', shop: 'with-articles.ts' } as const

export const LOADS: readonly { name: LoadName; sides: readonly Side[] }[] = [
  {
    name: 'application',
    sides: [
      { label: 'No page is open', type: 'library', pagesPerCaller: 0 },
      { label: 'Each customer has its page open', type: 'library', pagesPerCaller: 1 },
      { label: 'The same, and orders change the stock', type: 'library', pagesPerCaller: 1, takesStock: true },
      { label: 'Five orders a second, with 300 open pages', type: 'library', pagesPerCaller: 3, perSecond: 5 },
    ],
  },
  {
    name: 'customers',
    sides: [
      { ...CUSTOMERS, label: "orders of varying articles, with `deps: 'auto'`", operation: 'order' },
      { ...CUSTOMERS, label: 'reads of an unchanged account, with `fresh: false`', operation: 'read' },
    ],
  },
  {
    name: 'local',
    sides: ['-n 4', '-n 31', '-n 31 --pack 1'].map((flags) => ({ label: `\`${flags}\``, type: 'local', flags })),
  },
  {
    name: 'etcd',
    sides: [
      { label: 'musig, with retention', type: 'append' },
      { label: 'etcd', type: 'etcd' },
    ],
  },
]
