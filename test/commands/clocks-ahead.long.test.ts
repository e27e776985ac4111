// runs in CI
// time limit: 300 s
/** A cluster that has agreed on a time in the future says so, and its export is a way out. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { LiveCluster } from './live-cluster.js'

const cluster = new LiveCluster()
const SETTINGS = ['-n', '3', '--pack', '3', '--retention', '1d']
const NEXT = ['--cluster', 'next']

test.after(async () => {
  await cluster.musig(['cluster', 'rm', ...NEXT])
  await cluster.end()
})

test('status reports a cut-off time in the future, and a cluster from the export accepts writes', async () => {
  const [preload, exported] = [join(cluster.home, '..', 'ahead.cjs'), join(cluster.home, '..', 'state.jsonl')]
  writeFileSync(preload, 'const real = Date.now; Date.now = () => real() + 365 * 86_400_000')
  const env = { NODE_OPTIONS: `--require ${JSON.stringify(preload)}` }
  for (const args of [
    ['cluster', 'up', '--machine', 'documents', ...SETTINGS],
    ['tx', 'put', 'doc:a', '1'],
    ['cluster', 'down'],
  ]) {
    const { code, stderr } = await cluster.process(args, { env })
    assert.is(code, 0, stderr)
  }
  await cluster.good(['cluster', 'up'])
  const refused = await cluster.musig(['tx', 'put', 'doc:a', '2'])
  assert.match(refused.stdout + refused.stderr, /cut-off/)
  const status = await cluster.musig(['cluster', 'status'])
  assert.is(status.code, 1)
  assert.match(status.stdout, /^Stalled.*365 d ahead of the clocks.*musig state export/s)

  await cluster.good(['state', 'export', exported])
  await cluster.good(['cluster', 'down'])
  await cluster.good(['cluster', 'up', '--genesis', exported, ...SETTINGS, ...NEXT])
  assert.equal((await cluster.tx(['put', 'doc:a', '2', ...NEXT])).receipt?.result, { id: 'a', version: 2 })
  assert.is((await cluster.document(['cluster', 'status', ...NEXT])).ready, true)
})

test.run()
