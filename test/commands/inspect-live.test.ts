// runs in CI
/**
 * `musig inspect timeline`, `tree` and similar commands show what the signers of a small cluster
 * recorded.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { TimelineData, TreeData } from '../../src/lib/inspect/batch/diagram-data.js'
import type { SignerData } from '../../src/lib/inspect/faults/format-signer-report.js'
import { longTest } from '../long-run.js'
import { until } from '../until.js'
import { type Spoil, withLies } from './byzantine-apis.js'
import { everyCommand, PLANT } from './every-command.js'
import { LiveCluster, type TxDocument } from './live-cluster.js'

const cluster = new LiveCluster()
let slow: TxDocument | undefined
test.before(async () => {
  await cluster.up('ledger', ['--regions', PLANT])
  slow = (await cluster.quarrelWithoutRecovery()).slow
})
test.after(() => cluster.end())

/** A command returns once some signers have executed a transaction, and the others may lag. */
async function untilExecuted(txId: string, signers: readonly number[]): Promise<void> {
  const client = cluster.client()
  try {
    for (const from of signers)
      await until(
        `signer ${from} has executed it`,
        async () => (await client.show(txId, { from })).status === 'executed',
      )
  } finally {
    client.close()
  }
}

const slowId = () => slow?.batchId ?? ''

test('timeline: shows each signer’s events on one clock, with the critical path from the proposal to the decision', async () => {
  const data = (await cluster.document([
    'inspect',
    'timeline',
    slow?.txId.slice(0, 10) ?? '',
  ])) as unknown as TimelineData & { schema: number }
  assert.equal([data.schema, data.batchId, data.n, data.status], [1, slowId(), 4, 'executed'])
  assert.is(data.signers[0]?.signer, data.root)
  for (const { telling, clockShiftMs, moments, spans } of data.signers) {
    assert.equal([telling, clockShiftMs], ['told', 0])
    const kinds = moments.map(({ what }) => what)
    for (const kind of ['proposed', 'voted', 'ordered', 'accepted', 'certified', 'executed'] as const)
      assert.ok(kinds.includes(kind), kind)
    assert.ok(spans.some(({ kind }) => kind === '3a'))
  }
  const path = data.criticalPath.map(({ what }) => what)
  assert.is(path[0], 'proposed')
  for (const kind of ['vote received', 'ordered', 'accept received', 'executed'] as const)
    assert.ok(path.includes(kind), `${kind}: ${path.join(', ')}`)
})

test('timeline: prints bars in the terminal, writes an SVG file, and gives one-line errors', async () => {
  const { stdout } = await cluster.good(['inspect', 'timeline', slowId()])
  assert.match(
    stdout,
    new RegExp(
      `^Timeline of batch ${slowId().slice(0, 8)} · root \\d · 4 signers · executed at the last signer after `,
    ),
  )
  assert.match(stdout, /▸ critical path: /)
  const file = join(cluster.folder, 'timeline.svg')
  await cluster.good(['inspect', 'timeline', slowId(), '--svg', file])
  assert.match(readFileSync(file, 'utf8'), /^<svg [\s\S]*<\/svg>\s*$/)
  await cluster.refused(['inspect', 'timeline', slowId(), '--svg', '-'], 2, 'BAD_INPUT', /both go to stdout/)
  await cluster.refused(['inspect', 'timeline', '0'.repeat(12)], 2, 'NOT_FOUND', /no batch or transaction 000000000000/)
})

test('the last of three payments names both others in the order, in tx why and on a common timeline', async () => {
  const tx = async (...args: string[]) => (await cluster.document(['tx', ...args])) as unknown as TxDocument
  for (const name of ['ann', 'ben', 'cat', 'dan']) await tx('open', name, '100')
  const earlier = [await tx('transfer', 'ann', 'ben', '10'), await tx('transfer', 'cat', 'dan', '5')]
  const last = await tx('transfer', 'ben', 'cat', '105')
  await untilExecuted(last.txId, [0, 1, 2, 3])
  const textOf = async (...args: string[]) => (await cluster.good(args)).stdout.replace(/\s+/g, ' ')
  for (const text of [await textOf('inspect', 'order', last.txId), await textOf('tx', 'why', last.txId)]) {
    assert.match(text, /directly follows .* on acct:ben and .* on acct:cat\./)
    for (const { txId } of earlier) assert.match(text, txId.slice(0, 8))
  }
  assert.match(await textOf('tx', 'why', last.txId), 'Its batch did not have to wait after its decision')
  const ids = [last, ...earlier].map(({ txId }) => txId.slice(0, 10))
  const timeline = await textOf('inspect', 'timeline', ...ids)
  assert.match(timeline, /T1 transfer ann ben 10 .* T3 transfer ben cat 105 /)
  assert.match(
    timeline,
    /T3 depends on T1, because both use acct:ben\..* T3 depends on T2, because both use acct:cat\./,
  )
  await cluster.refused(['inspect', 'timeline', ...Array(13).fill(last.txId)], 2, 'BAD_INPUT', /at most 12/)
})

interface SigDocument {
  valid: boolean
  signatures: {
    phase: string
    valid: boolean
    reason: string
    faulty?: number[]
    badShareKeys?: { signer: number; name: string }[]
    search?: { shares: number; checks: number }
  }[]
}

test('sig: an invalid aggregate exits with 1, and bisection of the signers’ shares finds the faulty signer', async () => {
  const client = cluster.client()
  const { accepts } = await client.description(slowId())
  client.close()
  // A signature by the same signers over a different message.
  const wrong = accepts?.signature ?? ''
  const spoilSum: Spoil = (path, answer) => {
    if (path.startsWith('/api/descriptions/')) Object.assign(answer['votes'] ?? {}, { signature: wrong })
    return undefined
  }
  const spoilShare: Spoil = (path, answer) => {
    if (path.startsWith('/api/batches/')) Object.assign(answer['ownVote'] ?? {}, { signature: wrong })
    return undefined
  }
  await withLies(cluster, new Map([[0, spoilSum]]), async () => {
    const outcome = await cluster.musig(['inspect', 'sig', slowId(), '--json'])
    const { valid, signatures } = JSON.parse(outcome.stdout) as SigDocument
    assert.equal([outcome.code, valid, signatures.map((one) => one.valid)], [1, false, [false, true]])
    assert.equal([signatures[0]?.faulty, signatures[0]?.search], [[], { shares: 4, checks: 1 }])
    const { stdout } = await cluster.musig(['inspect', 'sig', slowId()])
    assert.match(
      stdout,
      /^bad share none of the returned shares \(1 check of 4 shares, by bisection\); the signature is not their aggregate$/m,
    )
  })
  await withLies(
    cluster,
    new Map([
      [0, spoilSum],
      [2, spoilShare],
    ]),
    async () => {
      const outcome = await cluster.musig(['inspect', 'sig', slowId(), '--json'])
      const { signatures } = JSON.parse(outcome.stdout) as SigDocument
      assert.equal([outcome.code, signatures[0]?.faulty], [1, [2]])
      assert.equal(
        signatures[0]?.badShareKeys?.map(({ signer, name }) => [signer, name]),
        [[2, 'signer-2']],
      )
      assert.ok((signatures[0]?.search?.checks ?? 9) <= 5, JSON.stringify(signatures[0]?.search))
    },
  )
})

longTest('no command passes on control characters from untrusted text', async () => {
  const { shown, refused } = await everyCommand(cluster, slow?.txId ?? '')
  assert.ok(shown.length >= 12, shown.join(', '))
  // The other verifying commands reject their arguments, or get the same reply from every signer.
  assert.equal(
    refused,
    ['query', 'tx:open', 'tx:show', 'tx:transfer', 'tx:watch'].flatMap((id) => [id, id]),
  )
})

longTest(
  'after an eviction an earlier batch is shown with its own signer set, and each signer is queried and named by its number',
  async () => {
    await cluster.good(['cluster', 'evict', '0'])
    const { signatures } = (await cluster.document(['inspect', 'sig', slowId()])) as unknown as {
      signatures: { valid: boolean; n: number }[]
    }
    assert.equal(
      signatures.map(({ valid, n }) => [valid, n]),
      [
        [true, 4],
        [true, 4],
      ],
    )
    await cluster.good(['verify', 'sig', '--tx', slow?.txId ?? ''])
    const before = (await cluster.document(['inspect', 'tree', slowId()])) as unknown as TreeData
    assert.equal(before.nodes.map(({ name, times }) => [name, times !== undefined]).sort(), [
      ['signer-0', true],
      ['signer-1', true],
      ['signer-2', true],
      ['signer-3', true],
    ])
    assert.is((await cluster.document(['inspect', 'order', slowId()]))['n'], 4)
    assert.is((await cluster.tx(['show', slow?.txId ?? ''])).score, slow?.score)

    const { txId } = await cluster.tx(['open', 'later', '--to', '3'])
    await untilExecuted(txId, [1, 2, 3])
    const timeline = (await cluster.document(['inspect', 'timeline', txId])) as unknown as TimelineData
    assert.equal(timeline.signers.map(({ name, telling }) => [name, telling]).sort(), [
      ['signer-1', 'told'],
      ['signer-2', 'told'],
      ['signer-3', 'told'],
    ])
    assert.is((await cluster.document(['inspect', 'order', txId]))['n'], 3)
    const axis = /^signer +\??1 +\??2 +\??3$/m
    for (const [what, named] of Object.entries({ tree: / root 3 /, order: axis, sig: axis, timeline: / root 3 / })) {
      assert.match((await cluster.good(['inspect', what, txId])).stdout, named)
      const { stdout } = await cluster.good(['inspect', what, txId, '--svg', '-'])
      assert.match(stdout, /signer 3|root 3/)
      assert.not.match(stdout, /signer 0/)
    }
    // Earlier certificates say nothing about the signer that has this number now.
    const { seen } = (await cluster.document(['inspect', 'signer', '3'])) as unknown as SignerData
    assert.equal(
      seen.map(({ by, decisions }) => [by, decisions]),
      [
        ['signer 1', 1],
        ['signer 2', 1],
      ],
    )
    const why = (await cluster.document(['tx', 'why', txId])) as { coordinator?: number; details?: string[] }
    assert.is(why.coordinator, 3)
    assert.match(why.details?.join('\n') ?? '', /root 3, ballot 0, coordinator 3/)
  },
)

test.run()
