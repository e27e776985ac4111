// runs in CI
// time limit: 240 s
/** `cluster ignore` in a deployment, where each signer has its own token. The signers run in this process. */
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../src/lib/base/bytes.js'
import { present } from '../../src/lib/base/errors.js'
import { Client } from '../../src/lib/client/client.js'
import { readToken } from '../../src/lib/client/platform/cluster-file.js'
import type { RunningSigner } from '../../src/lib/node/signer/running-signer.js'
import { type ClusterFiles, clusterFiles, TOKEN } from '../node/cluster-fixture.js'
import { startSigner } from '../node/signers-fixture.js'
import { until } from '../until.js'
import { Bench, jsonOf } from './musig.js'

const bench = new Bench()
const ownTokens = [0, 1, 2, 3].map((i) => bench.file(`own-${i}.token`, String(i).repeat(64)))
let files: ClusterFiles
let client: Client
let running: RunningSigner[] = []

const order = (signer: number, ...flags: string[]) => [
  ...['cluster', 'ignore', String(signer), '--at', '0', '--token-file', String(ownTokens[0]), '--cluster', 'bank'],
  ...flags,
]
const backstop = async () => present((await client.briefStatus({ from: 0 })).backstop, 'the backstop’s status')
const untilIgnored = (...signers: number[]) =>
  until(`signer 0 ignores [${signers}]`, async () => {
    const { backstop, connected } = await client.briefStatus({ from: 0 })
    return connected.length === 3 && String(backstop?.ignored.map(({ signer }) => signer)) === String(signers)
  })

async function succeed(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await bench.here(args)
  assert.is(code, 0, stdout + stderr)
  return stdout
}

async function restart(): Promise<void> {
  await running[0]?.stop()
  running[0] = await startSigner(files, 0)
}

test.before(async () => {
  const [access, token] = [join(bench.folder, 'access.json'), join(bench.folder, 'shared.token')]
  await succeed('access', 'add', 'shared', '--role', 'operate', '--file', access, '--out', token)
  files = await clusterFiles(4, 'ignore', '127.0.0.1', 0, { tolerance: { a: 1, b: 3 } })
  const addresses = files.addresses.map((address) => address.replace('http:', 'https:'))
  for (const [i, config] of files.configs.entries())
    Object.assign(config, { api: addresses[i], access, tokenFile: ownTokens[i] })
  running = await Promise.all(addresses.map((_, i) => startSigner(files, i)))
  client = new Client({ addresses, manifest: files.manifest, token: readToken(token) })
  const api = bench.file('api.json', JSON.stringify(addresses.map((url, index) => ({ index, url }))))
  const manifest = join(files.folder, 'manifest.json')
  await succeed('cluster', 'connect', 'bank', '--manifest', manifest, '--addresses', api, '--token-file', token)
  await untilIgnored()
})

test.after(async () => {
  client.close()
  await Promise.all(running.map((signer) => signer.stop()))
  await bench.here(['cluster', 'down'])
  files.remove()
  bench.remove()
})

test('the token of another operator cannot give an order, and impossible orders are refused', async () => {
  await bench.refused(['cluster', 'ignore', '3', '--cluster', 'bank'], 2, 'BAD_INPUT', /own token/)
  await bench.refused(order(0), 2, 'BAD_INPUT', /cannot ignore itself/)
  await bench.refused(order(3, '--for', '8d'), 2, 'BAD_INPUT', /from 1s to 7d/)
  assert.equal((await backstop()).orders, [])
})

test('an order survives a restart, and shows in the status without a missing link', async () => {
  assert.match(await succeed(...order(3)), /^Signer 0 ignores signer 3 \(s\d\) until /)
  await restart()
  await untilIgnored(3)
  const { stdout } = await bench.here(['cluster', 'status', '--cluster', 'bank'])
  assert.match(stdout, 'Signer 0 reports an operator’s order to ignore signer 3')
})

test('an order that would leave no quorum is skipped until the other one is lifted', async () => {
  const { code, stdout } = await bench.here(order(2))
  assert.equal([code, /skips it/.test(stdout)], [1, true])
  assert.match((await bench.here(['inspect', 'faults', '--cluster', 'bank'])).stdout, 'SKIPPED')
  await succeed(...order(3, '--lift'))
  await untilIgnored(2)
  await restart()
  await untilIgnored(2)
})

test('an order ends by itself, and a damaged file of orders does not stop the signer', async () => {
  await succeed(...order(2, '--for', '1s'))
  await untilIgnored()
  writeFileSync(join(files.folder, 'stores/0/ignored-signers.json'), '[{')
  await restart()
  assert.equal((await backstop()).orders, [])
})

test('a signer with the synchrony guard refuses an order', async () => {
  const guarded = await clusterFiles(4, 'guarded', undefined, 50)
  const signer = await startSigner(guarded, 0)
  const own = new Client({ addresses: guarded.addresses, token: TOKEN, verify: false })
  const publicKey = toHex(present(guarded.manifest.signers[3], 'a signer').publicKey)
  const outcome = await own.ignoreSigner(0, publicKey, 60).then(String, String)
  own.close()
  await signer.stop()
  guarded.remove()
  assert.match(outcome, 'synchrony guard')
})

test('in a local cluster all others get the order, which follows its signer to another index', async () => {
  await succeed('cluster', 'up', '-n', '6', '--pack', '6', '--tolerance', '1/3')
  await bench.here(['cluster', 'ignore', '5'])
  await succeed('cluster', 'evict', '0')
  await until('the order applies in the next epoch', async () => {
    const { epoch, disruption } = jsonOf(await bench.here(['cluster', 'status', '--json']))
    return (
      epoch === 1 && /"signer":5,"by":\[1,2,3,4\],"until":"[^"]+","isSkipped":false/.test(JSON.stringify(disruption))
    )
  })
})

test('an ignored signer fails its health check, and is heard again when another one loses its store', async () => {
  const lossy = new Bench()
  const run = async (...args: string[]) => (await lossy.here(args)).stdout
  await run('cluster', 'up', '-n', '4', '--tolerance', '1/3', '--retention', '1d', '--pack', '1')
  try {
    await run('cluster', 'ignore', '3')
    const { signers } = JSON.parse(await run('cluster', 'status', '--json'))
    await until('signer 3 is unhealthy', async () => (await fetch(new URL('/healthz', signers[3].url))).status === 503)
    assert.match(await run('cluster', 'status'), 'signer 3 is ignored')
    await run('cluster', 'kill', '2')
    rmSync(join(lossy.home, 'clusters/default/signers/2/store'), { recursive: true })
    const restart = await lossy.here(['cluster', 'restart', '2', '--accept-lost-history'])
    assert.not.match(restart.stdout + restart.stderr, 'accept-fork-risk')
    await until('signer 2 votes in the next epoch, and signer 3 is ignored again', async () => {
      const status = JSON.parse(await run('cluster', 'status', '--json'))
      return (
        status.epoch > 0 && status.ready && status.signers[2].state === 'ready' && status.signers[0].ignoring[0] === 3
      )
    })
  } finally {
    await run('cluster', 'down')
    lossy.remove()
  }
})

test.run()
