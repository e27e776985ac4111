/** The configuration of a new cluster, without starting it: timeouts, process names and ports. */
import { createServer } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { LOCAL_TIMING, type Manifest, type Timing } from '../../../../src/lib/protocol/model/manifest.js'
import { longestRoundTripMs, REGIONS, WIDE_AREA_TIMING } from '../../../../src/lib/simulator/region-latencies.js'
import { ClusterFolder, type ClusterRecord } from '../../../../src/lib/tools/cluster/cluster-folder.js'
import { timingFor } from '../../../../src/lib/tools/cluster/default-timeouts.js'
import { checkImmutableSettings } from '../../../../src/lib/tools/cluster/local/check-immutable-settings.js'
import { processName } from '../../../../src/lib/tools/cluster/local/configure-byzantine-signers.js'
import { defaultPack } from '../../../../src/lib/tools/cluster/local/create-cluster.js'
import { freePorts, isFree, portsFrom } from '../../../../src/lib/tools/cluster/local/find-free-ports.js'
import { withPortInUse } from '../../../../src/lib/tools/cluster/local/launch-signers.js'

test('small clusters get short timeouts and larger clusters longer ones, up to a limit', () => {
  assert.equal(timingFor(4), LOCAL_TIMING)
  assert.equal(timingFor(16), LOCAL_TIMING)
  assert.is(timingFor(32).hopTimeoutMs, 2 * LOCAL_TIMING.hopTimeoutMs)
  assert.equal(timingFor(4096), timingFor(256))
  // This is the maximum that the manifest accepts.
  assert.ok(timingFor(4096).hopTimeoutMs <= 60_000)
})

test('signers that are far apart wait at least as long as in the simulated runs over a wide area', () => {
  const far = timingFor(4, Math.ceil(longestRoundTripMs(REGIONS.length) / 2))
  for (const [name, ms] of Object.entries(WIDE_AREA_TIMING))
    assert.ok(far[name as keyof Timing] >= ms, `${name}: ${far[name as keyof Timing]} < ${ms}`)
})

test('by default up to 8 signers get one process each, and larger clusters one process per core', () => {
  for (const cores of [1, 2, 4, 64]) for (const n of [1, 5, 8]) assert.is(defaultPack(n, 'ledger', cores), 1)
  assert.equal([defaultPack(9, 'ledger', 2), defaultPack(31, 'ledger', 2), defaultPack(31, 'ledger', 64)], [5, 16, 1])
  assert.equal([defaultPack(64, 'ledger', 2), defaultPack(65, 'ledger', 2)], [32, 65])
})

test('signers with a user’s state machine share processes only if it runs in the sandbox', () => {
  const file = `sha256:${'a'.repeat(64)}`
  assert.is(defaultPack(31, `${file}/keyed`, 2), 1)
  assert.is(defaultPack(31, `${file}/quickjs3-1000000-64-256/keyed`, 2), 16)
})

test('each signer is in one process, and the last one may hold fewer', () => {
  const names = (n: number, pack: number) => [
    ...new Set(Array.from({ length: n }, (_, i) => processName(i, { pack, apart: [], n, liars: [] }))),
  ]
  assert.equal(names(3, 1), ['0', '1', '2'])
  assert.equal(names(127, 32), ['0-31', '32-63', '64-95', '96-126'])
  assert.equal(names(5, 4), ['0-3', '4'])
  assert.equal(names(3, 9), ['0-2'])
})

test('ports that are reserved or in use are skipped, or named in an error if they were requested', async () => {
  const [first = 0, second = 0] = await freePorts(2, new Set(), 'ports')
  assert.ok(first < 32_768 && second < 32_768)
  const server = createServer()
  await new Promise<void>((resolve) => server.listen(first, '127.0.0.1', resolve))
  try {
    assert.not.ok(await isFree(first))
    const found = await freePorts(2, new Set([second]), 'ports')
    assert.not.ok(found.includes(first) || found.includes(second))
    const error = await portsFrom(first, 1).catch((refusal: Error) => refusal)
    assert.match(String(error), new RegExp(`port ${first} is in use`))
    const nodes = [{ url: `http://127.0.0.1:${first}` }]
    assert.equal(await withPortInUse(nodes), nodes)
    setTimeout(() => server.close(), 100)
    assert.equal(await withPortInUse(nodes), [], 'a start waits for a process that is ending')
  } finally {
    await new Promise((resolve) => server.close(resolve))
  }
  assert.equal(await portsFrom(first, 1), [first])
})

test('a command that a message suggests targets the cluster in question, not the default cluster', () => {
  const manifest = {
    tolerance: { a: 1, b: 2 },
    tree: { strategy: 'random', fanout: 2 },
    signers: [],
  } as unknown as Manifest
  const refusal = (name: string) => () =>
    checkImmutableSettings({ n: 9 }, { name, n: 7, signers: [] } as unknown as ClusterRecord, manifest)
  assert.throws(refusal('large'), /remove it with: musig cluster rm --cluster large$/)
  assert.throws(refusal('default'), /remove it with: musig cluster rm$/)
  assert.throws(
    () => new ClusterFolder('/nowhere', 'large').read(),
    /start one with: musig cluster up --cluster large$/,
  )
})

test.run()
