/** The requests that are sent to nodes to assemble a report. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fake } from '../../../src/lib/base/bls/fake-signatures.js'
import { nobleEd25519 } from '../../../src/lib/base/bls/noble-backend.js'
import { MusigError } from '../../../src/lib/base/errors.js'
import { fetchReport, type ReportSource } from '../../../src/lib/inspect/report/fetch-report.js'
import type { TransactionData } from '../../../src/lib/inspect/report/format-transaction.js'
import { signerEntry } from '../../../src/lib/protocol/model/manifest.js'
import { testManifest } from '../../manifest.js'

const secrets = [1, 2, 3, 4].map((i) => new Uint8Array(32).fill(i))
const manifest = testManifest(
  secrets.map((secret, i) => signerEntry({ bls: fake, ed25519: nobleEd25519 }, secret, secret, `s${i}`)),
)
const batchId = 'ab'.repeat(32)

test('fifty transactions of a batch need as many requests for the batch as one transaction', async () => {
  const askedFor = async (count: number) => {
    let asked = 0
    const batch = async () => {
      asked++
      return {
        epoch: 0,
        initiator: 0,
        keys: [],
        bytes: '',
        ownVote: null,
        promised: 0,
        accepted: null,
        waitingFor: null,
        transactions: [],
      }
    }
    const unknown = () => Promise.reject(new MusigError('NOT_FOUND', 'it is not known here'))
    const asking: ReportSource = {
      manifestOf: () => manifest,
      numberOf: (_, index) => index,
      client: {
        batch,
        group: unknown,
        certificate: unknown,
        timeline: unknown,
        briefStatus: async () => ({}),
        show: unknown,
      },
      everyone: (all, ask) => Promise.all(all.signers.map((_, from) => ask({ from, timeoutMs: 1 }))),
      rootView: unknown,
    }
    const pending = {
      batchId,
      status: 'pending',
      position: {},
      path: null,
      ballot: null,
      votes: null,
      receipt: null,
    } as unknown as TransactionData
    const results = Array.from({ length: count }, (_, i) => ({ ...pending, txId: String(i).padStart(64, '0') }))
    const { transactions } = await fetchReport(
      asking,
      { bls: fake, ed25519: nobleEd25519, now: () => 0 },
      results,
      undefined,
    )
    assert.is(transactions.length, count)
    assert.match(transactions[count - 1]?.why.sentence ?? '', /vote|quorum/i)
    return asked
  }
  assert.is(await askedFor(50), await askedFor(1))
})

test.run()
