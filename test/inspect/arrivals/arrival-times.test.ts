// runs in CI
/** The explanation and the diagrams of a transaction's position in a cluster with fair order. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Ed25519 } from '../../../src/lib/base/bls/backend.js'
import { MusigError } from '../../../src/lib/base/errors.js'
import { type ArrivalTimes, transactionsOf } from '../../../src/lib/inspect/arrivals/arrival-times.js'
import { arrivalsDiagram } from '../../../src/lib/inspect/arrivals/arrival-times-layout.js'
import { drawArrivalsSvg } from '../../../src/lib/inspect/arrivals/arrival-times-svg.js'
import { drawArrivalsText } from '../../../src/lib/inspect/arrivals/arrival-times-text.js'
import { ArrivalTimesFetcher } from '../../../src/lib/inspect/arrivals/fetch-arrival-times.js'
import { timeAxisOf } from '../../../src/lib/inspect/arrivals/time-axis.js'
import { Signer } from '../../../src/lib/protocol/core/signer.js'
import { MAX_TIME_US } from '../../../src/lib/protocol/model/arrival-report.js'
import { EPOCH_KEY } from '../../../src/lib/protocol/model/dependency-keys.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import { DEFAULT_SCENARIO } from '../../../src/lib/simulator/scenario.js'
import { simulate } from '../../../src/lib/simulator/simulate.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import { crossedOut, overlaps, readSvg } from '../read-svg.js'
import { type Report, ReportingCluster, START_US, sourceOf, transactionNamed } from '../reported-batches.js'

const textOf = (data: ArrivalTimes, width = 80): string => drawArrivalsText(data, [], { color: false, width })

/** The same report from each of `n` signers, each a microsecond later than the one before. */
function alike(n: number, report: Report): Report[] {
  return Array.from(
    { length: n },
    (_, i) => Object.fromEntries(Object.entries(report).map(([name, us]) => [name, us + i])) as Report,
  )
}

async function failureOf(work: Promise<unknown>): Promise<string> {
  const error = await work.then(
    () => undefined,
    (thrown: unknown) => thrown,
  )
  return error instanceof MusigError ? `${error.code}: ${error.message}` : String(error)
}

/** Checks that both scales show every arrival in order, and that nothing overlaps or is cut. */
function checkDrawings(data: ArrivalTimes): void {
  const { majorityTimeUs, watermarkUs } = data.transaction
  for (const scale of ['rows', 'continuous'] as const) {
    const { columns, ticks } = arrivalsDiagram(data, scale)
    const [majority = 0, watermark = 0] = ticks.filter(({ type }) => type === 'threshold').map(({ level }) => level)
    for (const { signer, points } of columns) {
      const times = transactionsOf(data).map(({ arrivalsUs }) => arrivalsUs[signer] ?? null)
      assert.is(points.length, times.filter((us) => us !== null).length)
      if (scale === 'rows') assert.is(new Set(points.map(({ level }) => level)).size, points.length)
      for (const { line, level } of points) {
        const us = times[line.line] ?? 0
        assert.equal([level <= majority, level <= watermark], [us <= majorityTimeUs, us <= watermarkUs], scale)
        assert.not.ok(points.some((other) => (times[other.line.line] ?? 0) > us && other.level < level))
      }
    }
  }
  const svg = drawArrivalsSvg(data)
  assert.equal([...overlaps(readSvg(svg)), ...crossedOut(readSvg(svg))], [])
  const text = textOf(data)
  assert.not.match(svg + text, /NaN|undefined|Infinity|…/)
  assert.is(text.includes('└'), data.n <= 31, text)
}

test('the text shows each arrival, the majority, the watermark and the missing reports', async () => {
  const cluster = new ReportingCluster(5)
  cluster.add([
    { a1: 1000, a2: 3000, a3: 6000, end: 9000 },
    { a1: 2000, a2: 1500, a3: 7000, end: 8000 },
    null,
    { a1: 2500, a2: 4000, a3: 5000, end: 9500 },
    { a1: 3000, a3: 8500, end: 9900 },
  ])
  const data = await cluster.explain('a2')
  assert.equal(data.transaction, {
    txId: cluster.idOf('a2'),
    batchId: cluster.batches[0]?.id,
    index: 1,
    keys: ['a'],
    majorityTimeUs: START_US + 4000,
    majoritySigner: 3,
    watermarkUs: START_US + 8000,
    arrivalsUs: [START_US + 3000, START_US + 1500, null, START_US + 4000, null],
    reportedUpToUs: [START_US + 9000, START_US + 8000, null, START_US + 9500, START_US + 9900],
  })
  const [a1, a2, a3] = ['a1', 'a2', 'a3'].map((name) => cluster.idOf(name).slice(0, 8))
  assert.equal(data.sentences, [
    `${a1} comes before ${a2} because a majority (3 of 5 signers) had it 1.5 ms earlier.`,
    `${a2} comes before ${a3} because a majority (3 of 5 signers) had it 3 ms earlier.`,
  ])
  const text = textOf(data)
  assert.match(text, /^ majority │┄+\n +0 ms │ +· +· +× +\*B +·$/m)
  assert.match(text, /^ +2 +no report +no report +no report +no report$/m)
  assert.match(text, /^ +4 +-1 ms +not listed +\+4\.5 ms +\+5\.9 ms$/m)
  assert.match(text, /^majority +-1\.5 ms +0 ms +\+3 ms +watermark \+4 ms$/m)
  assert.match(text, `no report (×) from signer 2.\n${a2} is not listed by signer 4.`)
  checkDrawings(data)
})

test('a neighbour shares a key if any does, even in another batch, and is never a duplicate', async () => {
  const cluster = new ReportingCluster(4)
  cluster.add(alike(4, { a1: 100, a2: 200, end: 300 }))
  cluster.add(alike(4, { b1: 400, a3: 500, b2: 600, a1: 700, c1: 800, end: 900 }))
  cluster.add(alike(4, { a3: 500, end: 1000 }))
  cluster.add(alike(4, { a4: 3_600_000_500, end: 3_600_001_000 }))
  const neighbours = async (name: string) => {
    const data = await cluster.explain(name)
    checkDrawings(data)
    return [data.before?.txId, data.after?.txId, data.sentences.join(' ')] as const
  }
  assert.match(textOf(await cluster.explain('a3')), /The times of \w+ come from the reports in its own batch/)
  const [before, after, sentences] = await neighbours('a3')
  assert.equal([before, after], [cluster.idOf('a2'), cluster.idOf('a4')])
  assert.match(sentences, /in an earlier batch, and a majority .* 0\.3 ms earlier\. .* 3600 s earlier\.$/)
  const alone = await neighbours('c1')
  assert.equal(alone.slice(0, 2), [cluster.idOf('b2'), undefined])
  assert.match(alone[2], 'they share no key')
})

test('a tie, and an earlier batch with a later majority time, are not explained by the time', async () => {
  const cluster = new ReportingCluster(4)
  cluster.add([
    { a1: 10, a2: 20, end: 90 },
    { a1: 50, a2: 20, end: 90 },
    { a1: 10, a2: 50, end: 90 },
    { a1: 60, a2: 70, end: 90 },
  ])
  cluster.add(alike(4, { a3: 30, end: 100 }))
  const data = await cluster.explain('a2')
  assert.match(data.sentences[0] ?? '', /same majority time.*\(1, not 2\)\.$/)
  assert.match(data.sentences[1] ?? '', /earlier batch, whose reports do not show that a majority had \w+ first\.$/)
  checkDrawings(data)
})

test('absurd times and invented ids of Byzantine signers do not stretch the axis', async () => {
  const honest = (i: number) => ({ a1: 700 * i, a2: 4000 + 600 * i, a3: 9000 + 500 * i, end: 40_000 })
  const invented = Object.fromEntries(Array.from({ length: 1600 }, (_, i) => [`x${i}`, 50_000 + i]))
  const cluster = new ReportingCluster(31)
  const faulty = cluster.manifest.quorum - 16
  const absurd = (i: number) => ({
    ...(i < 2 && invented),
    a1: -(30 ** (i + 3)) / 2,
    a2: i % 2 === 0 ? i - START_US : 20 ** (i + 4),
    a3: MAX_TIME_US - START_US - i,
    end: MAX_TIME_US - START_US,
  })
  cluster.add(Array.from({ length: 31 }, (_, i) => (i < faulty ? absurd(i) : i < 28 ? honest(i) : null)))
  const data = await cluster.explain('a2')
  const bands = timeAxisOf(data)
  assert.equal([bands[0]?.fromUs, bands.at(-1)?.toUs], [Number.NEGATIVE_INFINITY, Number.POSITIVE_INFINITY])
  assert.ok(bands.every(({ fromUs, toUs, isGap }) => isGap || toUs - fromUs <= 5000))
  assert.match(textOf(data), /-57 years.*\+228\.4 years/)
  checkDrawings(data)
})

test('a batch of 1,000 transactions shows three of them, and 40 signers get only the table', async () => {
  const large = new ReportingCluster(4)
  const arrivals = Object.fromEntries(Array.from({ length: 1000 }, (_, i) => [`${i % 300 ? 'b' : 'a'}${i}`, 10 * i]))
  large.add(alike(4, { ...arrivals, end: 20_000 }))
  const data = await large.explain('a600')
  assert.equal([data.before?.index, data.transaction.index, data.after?.index], [300, 600, 900])
  checkDrawings(data)
  const wide = new ReportingCluster(40)
  wide.add(alike(40, { a1: 0, end: 100 }))
  checkDrawings(await wide.explain('a1'))
})

test('nothing is drawn from a batch that breaks the rule, is another one, or is pruned', async () => {
  const cluster = new ReportingCluster(4)
  cluster.add(alike(4, { a1: 100, a2: 200, end: 300 }), (transactions) => transactions.toReversed())
  assert.match(await failureOf(cluster.explain('a1')), /^CHECK_FAILED: .* not the next one/)
  const valid = cluster.add(alike(4, { b1: 400, end: 500 }))
  const source = sourceOf(cluster.manifest, cluster.batches)
  const swapping = { ...source, client: { ...source.client, batch: () => source.client.batch(valid.id, {}) } }
  assert.match(await failureOf(cluster.explain('a1', swapping)), /^CHECK_FAILED: .* instead of/)
  const signers = cluster.manifest.signers.toReversed()
  const otherKeys = { ...source, manifestOf: () => ({ ...cluster.manifest, signers }) }
  assert.match(await failureOf(cluster.explain('b1', otherKeys)), /^CHECK_FAILED: .* invalid signature/)
  assert.match(
    await failureOf(cluster.explain('b1', sourceOf(cluster.manifest, []))),
    /^NOT_FOUND: the arrival reports of transaction \w+ are gone: .* pruned/,
  )
})

test('a reconfiguration has no arrival times, and a cluster without fair order is not queried', async () => {
  const cluster = new ReportingCluster(4)
  const batch = cluster.addBatch({ time: 1, ms: 0, transactions: [transactionNamed(EPOCH_KEY)] })
  const transaction = { txId: batch.txIds[0] ?? '', batchId: batch.id, status: 'executed' } as const
  const fetch = (manifest: Manifest, batches = cluster.batches) =>
    new ArrivalTimesFetcher(sourceOf(manifest, batches), nodeEd25519, undefined).fetch(transaction)
  assert.is(await fetch(cluster.manifest), null)
  const { order: _, ...other } = cluster.manifest
  assert.is(await fetch(other, []), undefined)
})

test('in simulated runs, the neighbours are those of the executed order', async () => {
  for (const [n, txs] of [
    [4, 12],
    [31, 4],
  ] as const) {
    let first: { signer: Signer; manifest: Manifest; ed25519: Ed25519 } | undefined
    const scenario = { n, txs, windowMs: 150, contention: 1, hotKeys: 1, regions: 3, regionMs: 20, wrongClocks: 1 }
    simulate(
      { ...DEFAULT_SCENARIO, ...scenario, order: 'fair', seed: 3 },
      {
        countBytes: false,
        make: (options) => {
          const signer = new Signer(options)
          first ??= { signer, manifest: options.manifest, ed25519: options.crypto.ed25519 }
          return signer
        },
      },
    )
    if (!first) throw new Error('a run without signers')
    const { journal } = first.signer
    const batches = journal.logs.executed.flatMap((id) => journal.get(id)?.batch ?? [])
    const fetcher = new ArrivalTimesFetcher(sourceOf(first.manifest, batches), first.ed25519, undefined)
    const executed = [...new Set(batches.flatMap(({ txIds }) => txIds))]
    assert.is(executed.length, txs)
    for (const [i, txId] of executed.entries()) {
      const batchId = batches.find(({ txIds }) => txIds.includes(txId))?.id ?? null
      const data = await fetcher.fetch({ txId, batchId, status: 'executed' })
      assert.ok(data)
      assert.equal([data.before?.txId, data.after?.txId], [executed[i - 1], executed[i + 1]])
      const { arrivalsUs, majorityTimeUs, majoritySigner } = data.transaction
      assert.is(arrivalsUs.filter((us) => us !== null).sort((a, b) => a - b)[data.majority - 1], majorityTimeUs)
      assert.is(arrivalsUs[majoritySigner], majorityTimeUs)
      checkDrawings(data)
    }
  }
})

test.run()
