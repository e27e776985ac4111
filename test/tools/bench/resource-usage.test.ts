/**
 * Reading the resource usage of signers. A request to a busy signer is retried, and the measured
 * figures are kept if a signer never responds.
 */
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { build } from 'hdr-histogram-js'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError } from '../../../src/lib/base/errors.js'
import { createEndpoints } from '../../../src/lib/client/connections/endpoints.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import { resultOf } from '../../../src/lib/tools/bench/benchmark.js'
import { BENCH_DEFAULTS } from '../../../src/lib/tools/bench/benchmark-settings.js'
import { benchRows } from '../../../src/lib/tools/bench/format-benchmark-results.js'
import { readUsage } from '../../../src/lib/tools/bench/resource-usage.js'

const NEVER = new AbortController().signal
const METRICS =
  'process_cpu_seconds_total 2\nmusig_batches_total{path="fast"} 3\nmusig_batches_total{path="slow"} 1\nmusig_store_append_seconds_count 5\n' +
  'musig_bls_verifications_total 4\nmusig_distinct_votes_bucket{le="1"} 1\nmusig_distinct_votes_bucket{le="2"} 3\nmusig_distinct_votes_bucket{le="4"} 3\nmusig_distinct_votes_bucket{le="+Inf"} 4\n'
const servers: Server[] = []
test.after(() => {
  for (const server of servers) server.close().closeAllConnections()
})

/**
 * A signer that fails `failures` times before it responds. It fails by staying silent, by returning
 * an error, or by closing the connection.
 */
async function signer(failures: number): Promise<{ address: string; asked: () => number }> {
  let asked = 0
  const server = createServer((_, response) => {
    const number = asked++
    if (number >= failures) response.end(METRICS)
    else if (number % 2 === 0) response.destroy()
    else response.writeHead(503).end('busy')
  })
  servers.push(server)
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  return { address: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, asked: () => asked }
}

test('a failed request is retried until the signer responds', async () => {
  const [calm, busy] = [await signer(0), await signer(3)]
  const usage = await readUsage(createEndpoints([calm.address, busy.address], 'signer', { connections: 1 }), {
    signal: NEVER,
  })
  assert.equal(
    [usage.cpuSeconds, usage.batches, usage.fastBatches, usage.appends, usage.verifications],
    [4, 4, 3, 10, 8],
  )
  assert.equal(usage.distinctVotes, { '1': 2, '2': 4, '3 or 4': 0, more: 2 })
  assert.equal([calm.asked(), busy.asked()], [1, 4])
})

test('a signer that never responds is named after the timeout or an abort', async () => {
  const { address } = await signer(Number.POSITIVE_INFINITY)
  const controller = new AbortController()
  setTimeout(() => controller.abort(), 100)
  for (const patience of [{ signal: NEVER, withinMs: 600 }, { signal: controller.signal }]) {
    const error = await readUsage(createEndpoints([address], 'signer', { connections: 1 }), patience).catch(
      (reason: unknown) => reason,
    )
    assert.ok(error instanceof MusigError && error.code === 'UNREACHABLE', String(error))
    assert.match(String(error), address)
  }
})

test('a signer that has ended is not waited for', async () => {
  const { address } = await signer(0)
  await new Promise((resolve) => servers.pop()?.close(resolve))
  const endpoints = createEndpoints([address], 'signer', { connections: 1 })
  const error = await readUsage(endpoints, { signal: NEVER, withinMs: 3_600_000 }).catch((reason: unknown) => reason)
  assert.ok(error instanceof MusigError && error.code === 'UNREACHABLE', String(error))
})

test('the measured figures are returned even if the metrics are unavailable', () => {
  const latencies = build({
    lowestDiscernibleValue: 1,
    highestTrackableValue: 60_000_000,
    numberOfSignificantValueDigits: 3,
  })
  latencies.recordValue(4000)
  const result = resultOf({
    manifest: { n: 4, machine: 'documents' } as Manifest,
    probed: { running: [0, 1, 2, 3], down: [] },
    settings: { ...BENCH_DEFAULTS, entries: 4, seed: 'test' },
    interrupted: false,
    driven: { ms: 500, executed: 1, refused: 0, fast: 1, errors: {}, latencies, phases: new Map() },
    used: new MusigError('UNREACHABLE', 'the metrics of the signer at X cannot be read'),
    floors: {
      cores: 2,
      bls: 'blst',
      blsSignMs: 1,
      blsVerifyMs: 1,
      ed25519VerifyMs: 1,
      sha256Ms: 1,
      roundTripMs: 1,
      durableWriteMs: 1,
    },
    clientCpuMs: 1,
  })
  assert.equal([result.perSecond, result.latencyMs.p50, result.batches, result.memoryBytes], [2, 4, null, null])
  const rows = new Map(benchRows(result))
  assert.match(rows.get('executed') ?? '', /2 per second/)
  assert.match(rows.get('batches, each signer') ?? '', /unknown: the metrics of the signer at X cannot be read/)
})

test.run()
