/** The test vectors of fair order: the example of spec/protocol/fair-order.md, with signatures. */

import type { Crypto } from '../../src/lib/base/bls/backend.js'
import { toHex, utf8 } from '../../src/lib/base/bytes.js'
import { toJson } from '../../src/lib/base/codec.js'
import { type ArrivalReport, reportCodec, signReport } from '../../src/lib/protocol/model/arrival-report.js'
import { timestampAt } from '../../src/lib/protocol/model/batch-time.js'
import { encodeReports, fairOrderOf, fairThresholdsOf, watermarkOf } from '../../src/lib/protocol/model/fair-order.js'
import { type Manifest, makeManifest, manifestToJson } from '../../src/lib/protocol/model/manifest.js'
import type { MessageOf } from '../../src/lib/protocol/model/message.js'
import { makeBatch, type Transaction, transactionId } from '../../src/lib/protocol/model/transaction.js'

const START_MS = 1_800_000_000_000
/** For each signer, the end of its report and its arrivals, in milliseconds after the start. */
const REPORTED: readonly [number, Record<string, number>][] = [
  [90, { U: 1 }],
  [41, { T: 11, U: 22, V: 35 }],
  [40, { T: 13, U: 18 }],
  [44, { T: 16, U: 21, V: 38 }],
  [42, { T: 12, U: 25, V: 39 }],
  [43, { U: 17, T: 19, V: 42 }],
]

function transactionOf(name: string): Transaction {
  return { deps: ['book'], payload: utf8(name), client: null, nonce: utf8(name), expiry: null, signature: null }
}

export function fairOrderVectors(
  { ed25519 }: Crypto,
  { manifest: base, keys }: { manifest: Manifest; keys: readonly { link: Uint8Array }[] },
) {
  const manifest = makeManifest({ ...base, machine: 'append', timeBoundMs: 10_000, order: 'fair' })
  const { clusterId } = manifest
  const linkOf = (signer: number) => keys[signer]?.link ?? new Uint8Array()
  const microseconds = (ms: number) => 1000 * (START_MS + ms)
  const reports = REPORTED.map(([end, arrivals], signer) =>
    signReport(ed25519, manifest, linkOf(signer), {
      ...{ signer, run: new Uint8Array(8).fill(signer), sequence: 3, root: 1, upToUs: microseconds(end) },
      txIds: Object.keys(arrivals).map((name) => transactionId(clusterId, transactionOf(name))),
      timesUs: Object.values(arrivals).map(microseconds),
    }),
  )
  const thresholds = fairThresholdsOf(manifest)
  const transactions = ['T', 'U'].map(transactionOf)
  const body = { epoch: 0, initiator: 1, sequence: 0, ...timestampAt(manifest, START_MS + 21), transactions }
  const batch = makeBatch(ed25519, clusterId, linkOf(1), { ...body, reports: encodeReports(reports) })
  const attempt = { epoch: 0, attempt: 1 }
  const messages: { [T in 'report-request' | 'report' | 'bodies-request' | 'bodies' | 'relay']: MessageOf<T>[] } = {
    'report-request': [{ type: 'report-request', ...attempt, after: batch.id }],
    report: [{ type: 'report', ...attempt, report: reports[1] as ArrivalReport }],
    'bodies-request': [{ type: 'bodies-request', ...attempt, txIds: batch.txIds }],
    bodies: [{ type: 'bodies', ...attempt, transactions }],
    relay: [{ type: 'relay', transactions }],
  }
  const json = {
    manifest: manifestToJson(manifest),
    clusterId,
    reports: reports.map((report) => toJson(reportCodec, report)),
    watermarkUs: watermarkOf(reports, thresholds),
    order: fairOrderOf(reports, thresholds),
    batch: { batchId: batch.id, cbor: toHex(batch.bytes) },
  }
  return { messages, json }
}
