// runs in CI
/** A verifying client takes no forged page from one signer (protocol/results.md, *Pages*). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../src/lib/base/bytes.js'
import type { ClientResult } from '../../src/lib/client/verifying/verify-results.js'
import type { PagedResults } from '../../src/lib/protocol/contract/packed-results.js'
import { type Manifest, makeManifest } from '../../src/lib/protocol/model/manifest.js'
import type { Transaction } from '../../src/lib/protocol/model/transaction.js'
import {
  assertTrue,
  cluster,
  FORGED,
  idOf,
  lie,
  linkSigned,
  put,
  type Respond,
  signedPage,
  stream,
} from './forged-writes.js'

const COUNT = 40
const RECEIPT = JSON.stringify(FORGED)

/** Changes each part with pages in the signer's response. */
function changePages(change: (part: PagedResults) => unknown, dropsLinkProof = false): Respond {
  return async (url, forward) => {
    if (dropsLinkProof) url.searchParams.delete('linkProof')
    const parts = (await forward(url)).body.trim().split('\n')
    return stream(parts.map((line) => JSON.parse(line)).map((part) => (part.pages ? change(part) : part)))
  }
}

const replacing = (from: RegExp, to: string) => (part: PagedResults) => ({
  ...part,
  pages: part.pages.map((text) => text.replace(from, to)),
})
const changedReceipt = replacing(/"ok":true/, '"ok":true,"forged":1')

/** Submits the transactions, and returns the culprits once all results are known to be true. */
async function submit(transactions: readonly Transaction[], what = ''): Promise<string[]> {
  const { client, culprits } = cluster.connect()
  const results = (await client.submitAll(transactions, { to: 0, timeoutMs: 60_000 })) as ClientResult[]
  await Promise.all(transactions.map((transaction, i) => assertTrue(results[i] as ClientResult, transaction, what)))
  return culprits
}

test('pages with either kind of proof give the same results as single receipts', async () => {
  for (const dropsLinkProof of [false, true]) {
    const seen: PagedResults[] = []
    lie(changePages((part) => seen[seen.push(part) - 1], dropsLinkProof))
    // The heights follow the keys in the order of their bytes, which is not that of UTF-16.
    const deps = ['__proto__', 'doc:first', '\uff5e', '\u{1f600}']
    const unsigned = { ...put(), deps, payload: utf8(''), client: null, signature: null }
    await cluster.writer.submit({ ...unsigned, deps: ['\uff5e'] }, { to: 0 })
    const transactions = [unsigned, ...Array.from({ length: COUNT }, put), unsigned]
    assert.equal(await submit(transactions), [])
    assert.equal(
      seen.map(({ places, pages, proof }) => [places.length, pages.length, proof.keys]),
      [[COUNT + 2, 2, dropsLinkProof ? undefined : 'link']],
    )
  }
})

test('a changed part is reported, and the client gets the true results', async () => {
  let other: PagedResults | undefined
  lie(changePages((part) => (other = part)))
  await submit(Array.from({ length: COUNT }, put))
  const changed = (fields: (part: PagedResults) => object) => changePages((part) => ({ ...part, ...fields(part) }))
  const forgeries: Record<string, Respond> = {
    'a changed receipt': changePages(changedReceipt),
    'a changed receipt under a BLS proof': changePages(changedReceipt, true),
    'a changed receipt without a proof': changed((part) => ({ ...changedReceipt(part), proof: null })),
    'a changed height': changePages(replacing(/,1\]/, ',2]')),
    'a changed index': changePages(replacing(/^\[\[0,/, '[[7,')),
    'an added row': changePages(replacing(/\]$/, `,[99,"${'ab'.repeat(32)}",0,1]]`)),
    'the proved pages of other transactions': changePages(() => other),
    'exchanged pages': changed(({ pages }) => ({ pages: pages.toReversed() })),
    'a missing page': changed(({ pages }) => ({ pages: pages.slice(0, 1) })),
    'a page that the proof leaves out': changed(({ pages }) => ({ pages: ['[]', ...pages] })),
    'exchanged places': changed(({ places }) => ({ places: places.toReversed() })),
    'a wrong place': changed(({ places }) => ({ places: [...places.slice(1), 'length'] })),
    'another batch': changed(({ batch }) => ({ batch: { ...batch, batchId: other?.batch.batchId } })),
    'a changed batch': changed(({ batch }) => ({ batch: { ...batch, sequence: 999 } })),
    'a proof of a later epoch': changed((part) => ({ ...changedReceipt(part), proof: { ...part.proof, epoch: 99 } })),
  }
  for (const [name, respond] of Object.entries(forgeries)) {
    lie(respond)
    assert.match(
      (await submit(Array.from({ length: COUNT }, put), name)).join('\n'),
      /^signer 0 \(s0, key \w{8}\) at /,
      name,
    )
  }
})

test('an invented page counts only if enough signers have signed it, and it is well-formed', async () => {
  const { manifest } = cluster.files
  const foreign = makeManifest({ ...manifest, name: 'other' })
  const page = (txId: string, signers = [0, 1], by: Manifest = manifest, rest = `${RECEIPT},1`) =>
    signedPage(`[[0,"${txId}",${rest}]]`, by, signers)
  const respondWith = (...parts: unknown[]) => lie(async () => stream(parts))
  for (const sign of [page, (txId: string) => linkSigned(page(txId), [0, 1])]) {
    const transaction = put()
    respondWith(sign(idOf(transaction)))
    const { receipt, verified } = await cluster.connect().client.submit(transaction, { to: 0 })
    assert.equal([receipt, verified], [FORGED, true])
  }
  const withFields = (fields: object) => (txId: string) => ({ ...page(txId), ...fields })
  const withRow = (rest: string) => (txId: string) => page(txId, [0, 1], manifest, rest)
  const forgeries: Record<string, (txId: string) => object> = {
    'a proof of one signer': (txId) => page(txId, [0]),
    'a proof of another cluster': (txId) => page(txId, [0, 1, 2], foreign),
    'a link proof of one signer': (txId) => linkSigned(page(txId, [0]), [0]),
    'a link proof that lacks a signature': (txId) => linkSigned(page(txId), [0]),
    'a link proof with one signature twice': (txId) => linkSigned(page(txId), [0, 0]),
    'a link proof of another cluster': (txId) => linkSigned(page(txId, [0, 1, 2], foreign), [0, 1, 2]),
    'no proof': withFields({ proof: undefined }),
    'a malformed proof': withFields({ proof: 'none' }),
    'no batch': withFields({ batch: null }),
    'no shared fields': withFields({ shared: null }),
    'no places': withFields({ places: null }),
    'too many places': withFields({ places: [0, 0] }),
    'a place outside the request': withFields({ places: [7] }),
    'pages that are no list': withFields({ pages: null }),
    'a page that is no text': withFields({ pages: [[]] }),
    'the row of another transaction': () => page('cd'.repeat(32)),
    'a page that is no JSON': withRow('no'),
    'a page that is too long': withRow(`{"ok":true,"result":"${'x'.repeat(8192)}"},1`),
    'the row of a transaction without keys': withRow('null'),
    'a first row that repeats a receipt': withRow('0,1'),
    'too many heights': withRow(`${RECEIPT},1,1`),
    'a negative height': withRow(`${RECEIPT},-1`),
  }
  for (const [name, forge] of Object.entries(forgeries)) {
    const transaction = put()
    respondWith(forge(idOf(transaction)))
    assert.match((await submit([transaction], name)).join('\n'), /^signer 0 \(s0, key \w{8}\) at /, name)
  }
  respondWith(...Array(1000).fill({ ...page(''), places: [], pages: [] }))
  assert.match((await submit([put()])).join('\n'), 'a response that does not end')
})

test.run()
