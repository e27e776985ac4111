/** Batches with chosen arrival reports, and a node that serves them, for the tests of fair order. */

import { fake } from '../../src/lib/base/bls/fake-signatures.js'
import { toHex, utf8 } from '../../src/lib/base/bytes.js'
import { MusigError } from '../../src/lib/base/errors.js'
import type { ArrivalTimes } from '../../src/lib/inspect/arrivals/arrival-times.js'
import { type ArrivalSource, ArrivalTimesFetcher } from '../../src/lib/inspect/arrivals/fetch-arrival-times.js'
import { signReport } from '../../src/lib/protocol/model/arrival-report.js'
import {
  encodeReports,
  fairOrderOf,
  fairThresholdsOf,
  millisecondsOf,
} from '../../src/lib/protocol/model/fair-order.js'
import { type Manifest, signerEntry } from '../../src/lib/protocol/model/manifest.js'
import { type Batch, makeBatch, type Transaction, transactionId } from '../../src/lib/protocol/model/transaction.js'
import { nodeEd25519 as ed25519 } from '../../src/lib/system/crypto/ed25519.js'
import { testManifest } from '../manifest.js'

/** The time from which the times of a `Report` count. */
export const START_US = 1_800_000_000_000_000

/** Arrival times by the name of a transaction. `end` is the time at which the report ends. */
export type Report = Readonly<Record<string, number>> & { readonly end: number }

/** Serves batches as a node that has executed them in this order. */
export function sourceOf(manifest: Manifest, batches: readonly Batch[]): ArrivalSource {
  const batch = async (id: string) => {
    const at = batches.findIndex((one) => one.id === id)
    const found = batches[at]
    if (!found) throw new MusigError('NOT_FOUND', `batch ${id} was executed, but this node has pruned it`)
    const earlier = new Set(batches.slice(0, at).flatMap(({ txIds }) => txIds))
    return { bytes: toHex(found.bytes), duplicates: found.txIds.flatMap((txId, i) => (earlier.has(txId) ? [i] : [])) }
  }
  const group = async () => ({
    batches: batches.map(({ id, keys }) => ({ batchId: id, keys, status: 'executed' as const })),
  })
  return { manifestOf: () => manifest, numberOf: (_, index) => index, client: { batch, group } }
}

/** A cluster with fair order. A transaction's name is its only key, followed by a number. */
export class ReportingCluster {
  readonly manifest: Manifest
  readonly batches: Batch[] = []

  constructor(n: number) {
    const signers = Array.from({ length: n }, (_, i) =>
      signerEntry({ bls: fake, ed25519 }, secretOf(i), secretOf(i), String(i)),
    )
    this.manifest = testManifest(signers, { order: 'fair', timeBoundMs: 10_000 })
  }

  /** The manifest sorts the signers, so the name of a signer says which secret it has. */
  #keyOf(signer: number): Uint8Array {
    return secretOf(Number(this.manifest.signers[signer]?.name))
  }

  idOf(name: string): string {
    return transactionId(this.manifest.clusterId, transactionNamed(name))
  }

  /** Adds the batch that these reports give, with one entry for each signer. */
  add(reports: readonly (Report | null)[], change = (transactions: Transaction[]) => transactions): Batch {
    const { manifest } = this
    const names = new Map<string, string>()
    const signed = reports.flatMap((report, signer) => {
      if (!report) return []
      const { end, ...times } = report
      const arrivals = Object.entries(times).sort(([, a], [, b]) => a - b)
      const txIds = arrivals.map(([name]) => this.idOf(name))
      for (const [i, [name]] of arrivals.entries()) names.set(txIds[i] ?? '', name)
      const content = { root: 0, upToUs: START_US + end, txIds, timesUs: arrivals.map(([, us]) => START_US + us) }
      return [
        signReport(ed25519, manifest, this.#keyOf(signer), { signer, run: new Uint8Array(8), sequence: 0, ...content }),
      ]
    })
    const order = fairOrderOf(signed, fairThresholdsOf(manifest))
    const timeMs = millisecondsOf(order.at(-1) ?? { timeUs: 0 })
    return this.addBatch({
      time: Math.floor(timeMs / 1000),
      ms: timeMs % 1000,
      reports: encodeReports(signed),
      transactions: change(order.map(({ txId }) => transactionNamed(names.get(txId) ?? ''))),
    })
  }

  addBatch(content: Pick<Batch, 'time' | 'ms' | 'transactions'> & { reports?: Uint8Array }): Batch {
    const body = { epoch: 0, initiator: 0, sequence: this.batches.length, ...content }
    const batch = makeBatch(ed25519, this.manifest.clusterId, this.#keyOf(0), body)
    this.batches.push(batch)
    return batch
  }

  /** Explains a transaction, which is executed in the first batch that has it. */
  async explain(name: string, source = sourceOf(this.manifest, this.batches)): Promise<ArrivalTimes> {
    const txId = this.idOf(name)
    const batchId = this.batches.find(({ txIds }) => txIds.includes(txId))?.id ?? null
    const times = await new ArrivalTimesFetcher(source, ed25519, undefined).fetch({ txId, batchId, status: 'executed' })
    if (!times) throw new Error(`${name} has no arrival times`)
    return times
  }
}

function secretOf(signer: number): Uint8Array {
  return new Uint8Array(32).fill(signer + 1)
}

export function transactionNamed(name: string): Transaction {
  const deps = [name.replace(/\d+$/, '')]
  return { deps, payload: utf8(name), client: null, nonce: Uint8Array.of(1), expiry: null, signature: null }
}
