/**
 * Tests the manifest: its quorums match the specification, invalid manifests are rejected, proofs
 * are checked, and the clusterId covers all other fields. Also checks docs/reference/bounds.md.
 */
import { readFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { boundsPage } from '../../../scripts/generators/bounds-page.js'
import { fake, fakeEd25519 } from '../../../src/lib/base/bls/fake-signatures.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import {
  boundsOf,
  LOCAL_TIMING,
  loadManifest,
  type ManifestContent,
  makeManifest,
  manifestToJson,
  parseTolerance,
  readManifest,
  type SignerEntry,
  signerEntry,
} from '../../../src/lib/protocol/model/manifest.js'
import { blst } from '../../../src/lib/system/crypto/blst-backend.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import { isCode, saysWhy } from '../core/refusal.js'

const HALF = { a: 1, b: 2 }
const FAKE = { bls: fake, ed25519: fakeEd25519 }

function entries(n: number, crypto = FAKE): SignerEntry[] {
  const random = new SeededRandom('manifest test')
  return Array.from({ length: n }, (_, i) => {
    const bls = random.bytes(32)
    bls[0] = 1
    return signerEntry(crypto, bls, random.bytes(32), `s${i}`, i % 2 ? 'eu' : '')
  })
}

const content = (n: number, more: Partial<ManifestContent> = {}): ManifestContent => ({
  name: 'test',
  epoch: 0,
  tolerance: HALF,
  deltaMs: 0,
  machine: 'ledger',
  test: true,
  tree: { strategy: 'random', fanout: 2 },
  window: 4,
  timing: LOCAL_TIMING,
  signers: entries(n),
  ...more,
})

const json = (n: number) => JSON.parse(JSON.stringify(manifestToJson(makeManifest(content(n)))))

test('the quorums match the examples in the specification', () => {
  const rows: Record<number, number[]> = {
    31: [24, 7, 4, 15, 11],
    13: [10, 3, 1, 6, 4],
    7: [6, 1, 1, 3, 2],
    4: [4, 0, 1, 2, 1],
  }
  for (const [n, row] of Object.entries(rows)) {
    const { quorum, crashBound, asyncByzantineBound, syncByzantineBound, inclusion } = boundsOf(Number(n), HALF)
    assert.equal([quorum, crashBound, asyncByzantineBound, syncByzantineBound, inclusion], row, `n = ${n}`)
  }
})

test('every bound satisfies its definition, for n = 1 … 400 and several tolerances', () => {
  for (const tolerance of [HALF, { a: 2, b: 3 }, { a: 3, b: 5 }, { a: 999, b: 1000 }, { a: 51, b: 100 }]) {
    const { a, b } = tolerance
    for (let n = 1; n <= 400; n++) {
      const {
        quorum: q,
        crashBound,
        asyncByzantineBound: f,
        syncByzantineBound: s,
        inclusion: c,
      } = boundsOf(n, tolerance)
      const place = `n = ${n}, t = ${a}/${b}`
      // The quorum is the smallest number above the fraction (1 + t)/2 of all signers.
      assert.ok(2 * b * q > (a + b) * n && 2 * b * (q - 1) <= (a + b) * n, place)
      assert.ok(q <= n && crashBound === n - q, place)
      // f is the largest number of Byzantine signers with 3q > 2n + 2f.
      assert.ok(f === 0 || 3 * q > 2 * n + 2 * f, place)
      assert.ok(3 * q <= 2 * n + 2 * (f + 1), place)
      assert.ok(s * b <= a * n && (s + 1) * b > a * n, place)
      assert.is(c, n - q + f, place)
      // Two quorums intersect in more than the fraction t of all signers, and a fast decision can
      // be recovered because 4q > 3n.
      assert.ok(b * (2 * q - n) > a * n && 4 * q > 3 * n, place)
    }
  }
})

test('docs/reference/bounds.md is up to date, and its rows are the bounds', () => {
  const page = readFileSync(new URL('../../../docs/reference/bounds.md', import.meta.url), 'utf8')
  assert.is(page, boundsPage())
  const rows = page.split('\n').flatMap((line) => {
    const cells = line.split('|').map((cell) => cell.trim())
    return /^\d+$/.test(cells[1] ?? '') ? [cells.slice(1, -1).map(Number)] : []
  })
  assert.equal(
    rows.slice(0, 100).map(([n]) => n),
    Array.from({ length: 100 }, (_, i) => i + 1),
  )
  for (const [index, [n = 0, ...cells]] of rows.entries()) {
    const row = (tolerance: { a: number; b: number }) => {
      const { quorum, crashBound, asyncByzantineBound, syncByzantineBound, inclusion } = boundsOf(n, tolerance)
      return [quorum, crashBound, asyncByzantineBound, syncByzantineBound, inclusion]
    }
    const third = boundsOf(n, { a: 1, b: 3 })
    if (cells.length === 4) assert.equal(cells, [third.quorum, third.crashBound, third.fastQuorum, third.inclusion])
    else assert.equal(cells, row(index < 100 ? HALF : { a: 2, b: 3 }))
  }
})

test('a tolerance is 1/3, or a fraction or decimal from 1/2 up to, not including, 1', () => {
  assert.equal(['1/2', '0.5', '.5', '50%', '50 %', ' “1/2”,', '0.75', '2/3'].map(parseTolerance), [
    HALF,
    HALF,
    HALF,
    HALF,
    HALF,
    HALF,
    { a: 3, b: 4 },
    { a: 2, b: 3 },
  ])
  for (const bad of [
    '2/5',
    '1/4',
    '0.333333',
    '0.49',
    '1',
    '1/1',
    '3/2',
    '0',
    '',
    '1/0',
    '0/2',
    '-1/2',
    '1e0/2',
    '１/2',
    '50',
    '0,5',
    '0.5000001',
    '1/2/3',
    'NaN',
  ])
    isCode(() => parseTolerance(bad), 'BAD_INPUT', bad)
})

test('the thresholds of the tolerance 1/3 meet the conditions of its safety argument', () => {
  for (let n = 1; n <= 300; n++) {
    const { quorum: q, asyncByzantineBound: f, inclusion: c, ...others } = boundsOf(n, parseTolerance('1/3'))
    assert.is(f, Math.floor((n - 1) / 3))
    assert.ok(q === n - f && 2 * q - n > f && q > 2 * c && c === f + n - others.fastQuorum, `n = ${n}`)
    assert.ok(others.fastQuorum >= q && 2 * others.resultThreshold > n && others.resultThreshold <= q, `n = ${n}`)
    assert.ok(others.fairThreshold > f && others.fairThreshold <= q - f, `n = ${n}`)
  }
})

test('LOCK-16: the tolerance 1/3 has no delay bound', () => {
  const tolerance = parseTolerance('1/3')
  const file = manifestToJson(makeManifest(content(4, { tolerance, deltaMs: 0 })))
  assert.ok(readManifest(file).hasLockRound)
  assert.throws(() => makeManifest(content(4, { tolerance, deltaMs: 50 })), /is 50 ms; leave out --delta/)
  assert.throws(() => readManifest({ ...json(4), tolerance: '1/3', deltaMs: 50 }), /no synchrony guard/)
})

test('signers are sorted by their keys, and a file in another order is rejected', () => {
  const manifest = makeManifest(content(5, { signers: entries(5).reverse() }))
  const keys = manifest.signers.map(({ publicKey }) => Buffer.from(publicKey).toString('hex'))
  assert.equal(keys, [...keys].sort())
  const file = json(5)
  file.signers.reverse()
  isCode(() => readManifest(file), 'BAD_INPUT')
})

test('a manifest without signers, with equal keys, an impossible fanout, wrong fields or another version is rejected', () => {
  isCode(() => makeManifest(content(0)), 'BAD_INPUT')
  const [one, two] = entries(2) as [SignerEntry, SignerEntry]
  isCode(() => makeManifest(content(0, { signers: [one, one] })), 'BAD_INPUT')
  isCode(() => makeManifest(content(0, { signers: [one, { ...two, linkKey: one.linkKey }] })), 'BAD_INPUT')
  isCode(() => makeManifest(content(3, { tree: { strategy: 'random', fanout: 1 } })), 'BAD_INPUT')
  for (const spoil of [
    (file: Record<string, unknown>) => delete file.window,
    (file: Record<string, unknown>) => Object.assign(file, { more: 1 }),
    (file: Record<string, unknown>) => Object.assign(file, { tolerance: '2/5' }),
    (file: Record<string, unknown>) => Object.assign(file, { tolerance: '1/1' }),
    (file: Record<string, unknown>) => Object.assign(file, { window: 1025 }),
    (file: Record<string, unknown>) => Object.assign(file, { deltaMs: -1 }),
    (file: Record<string, unknown>) => Object.assign(file, { schema: 2 }),
    (file: Record<string, unknown>) => Object.assign(file, { tree: { strategy: 'star', fanout: 2 } }),
    (file: Record<string, unknown>) => Object.assign(file, { name: '' }),
  ]) {
    const file = json(3)
    spoil(file)
    isCode(() => readManifest(file), 'BAD_ENCODING', spoil.toString())
  }
  for (const bad of [null, 7, 'x', [], {}]) isCode(() => readManifest(bad), 'BAD_ENCODING')
  assert.throws(() => readManifest({}), /^manifest: “schema” is missing$/)
})

test('a manifest with more than 4,096 signers is rejected', () => {
  const file = json(3)
  const [signer] = file.signers
  file.signers = Array.from({ length: 4097 }, () => signer)
  isCode(() => readManifest(file), 'BAD_ENCODING')
})

test('loading a manifest checks every key, proof of possession and link signature', () => {
  const crypto = { bls: blst, ed25519: nodeEd25519 }
  const good = JSON.parse(JSON.stringify(manifestToJson(makeManifest(content(0, { signers: entries(3, crypto) })))))
  assert.is(loadManifest(good, blst).n, 3)
  const spoiled = (spoil: (signers: Record<string, string>[]) => void) => {
    const file = JSON.parse(JSON.stringify(good))
    spoil(file.signers)
    return file
  }
  const exchanged = (field: string) =>
    spoiled(([x, y]) => {
      if (x && y) [x[field], y[field]] = [y[field] ?? '', x[field] ?? '']
    })
  for (const [file, text] of [
    [exchanged('proof'), 'signer 0 of the manifest lacks a valid proof'],
    [exchanged('linkSignature'), 'signer 0 of the manifest has a link key'],
    [exchanged('linkKey'), 'signer 0 of the manifest has a link key'],
    [spoiled((signers) => Object.assign(signers[0] ?? {}, { publicKey: '00'.repeat(48) })), 'signer 0 (s'],
    [spoiled((signers) => Object.assign(signers[2] ?? {}, { publicKey: `c0${'00'.repeat(47)}` })), ''],
    [spoiled((signers) => Object.assign(signers[1] ?? {}, { proof: '00'.repeat(96) })), 'signer 1'],
  ] as const)
    saysWhy(() => loadManifest(file, blst), 'BAD_INPUT', text)
})

test('the clusterId covers everything but proofs and link signatures', () => {
  const id = (more: Partial<ManifestContent>) => makeManifest(content(3, more)).clusterId
  const base = id({})
  const others = [
    id({ name: 'other' }),
    id({ tolerance: { a: 2, b: 3 } }),
    id({ tolerance: { a: 2, b: 4 } }),
    id({ deltaMs: 1 }),
    id({ machine: 'documents' }),
    id({ test: false }),
    id({ tree: { strategy: 'regional', fanout: 2 } }),
    id({ tree: { strategy: 'random', fanout: 3 } }),
    id({ window: 5 }),
    id({ retentionSeconds: 30 }),
    id({ retentionSeconds: 31 }),
    id({ signers: entries(4) }),
    id({ signers: entries(3).map((signer, i) => (i === 1 ? { ...signer, region: 'us' } : signer)) }),
    id({ signers: entries(3).map((signer, i) => (i === 1 ? { ...signer, name: 'x' } : signer)) }),
    ...Object.keys(LOCAL_TIMING).map((name) => id({ timing: { ...LOCAL_TIMING, [name]: 17 } })),
  ]
  assert.is(new Set([base, ...others]).size, others.length + 1)
  const blank = new Uint8Array(96)
  assert.is(id({ signers: entries(3).map((signer) => ({ ...signer, proof: blank, linkSignature: blank })) }), base)
})

test('a manifest round-trips through its file', () => {
  const manifest = makeManifest(content(7))
  const again = readManifest(JSON.parse(JSON.stringify(manifestToJson(manifest))))
  assert.is(again.clusterId, manifest.clusterId)
  assert.equal([again.quorum, again.n, again.timing], [manifest.quorum, 7, LOCAL_TIMING])
})

test('the retention period is optional, and is written only if the manifest has one', () => {
  const without = makeManifest(content(3, { retentionSeconds: undefined }))
  assert.is(without.clusterId, makeManifest(content(3)).clusterId)
  assert.not('retentionSeconds' in manifestToJson(without))
  const manifest = makeManifest(content(3, { retentionSeconds: 60 }))
  const again = readManifest(JSON.parse(JSON.stringify(manifestToJson(manifest))))
  assert.equal([again.retentionSeconds, again.clusterId], [60, manifest.clusterId])
  for (const retentionSeconds of [0, 1.5, 2 ** 40])
    assert.throws(() => makeManifest(content(3, { retentionSeconds })), /retentionSeconds is/)
})

test.run()
