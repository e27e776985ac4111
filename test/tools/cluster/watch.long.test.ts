// time limit: 600 s
/** One watch of a sandboxed application on real processes, through faults and an upgrade. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { LiveCluster } from '../../commands/live-cluster.js'
import { until } from '../../until.js'

const CODE = `import 'musig:sandbox'
export function apply({ deps: [key] }, state) { state.set(key, (state.get(key) ?? 0) + 1); return { ok: true } }
export const keysOf = (path) => (path === 'all' ? { prefix: '' } : undefined)
export const migrate = (key, value) => [[key, value * 100]]
export const dataVersion = `
const PATIENT = { timeoutMs: 60_000 }

const cluster = new LiveCluster()
test.after(() => cluster.end())

test('a watch outlasts a partition, a migration and a restart, also at a peer', async () => {
  const fileOf = (version: number) => join(cluster.folder, `version-${version}.mjs`)
  for (const version of [1, 2]) writeFileSync(fileOf(version), CODE + version)
  await cluster.good([...'cluster up -n 4 --tolerance 1/3 --peers 1 --retention 1d --machine'.split(' '), fileOf(1)])
  const client = cluster.client()
  const [seen, atPeer]: [unknown[], unknown[]] = [[], []]
  const sees = (value: number) =>
    until(
      () => `${value} follows ${seen} and ${atPeer}`,
      () => seen.at(-1) === value && atPeer.at(-1) === value,
      60_000,
    )
  const add = () => client.submitJson({}, { deps: ['n'], to: 3, ...PATIENT })
  try {
    await add()
    let warning = ''
    const options = { ...PATIENT, warning() {} }
    await client.watch(['n'], ({ value }) => seen.push(value), options)
    await client.watch(['n'], ({ value }) => atPeer.push(value), { ...options, from: { peer: 0 } })
    await client.watch(['n'], () => {}, { ...PATIENT, from: 0, warning: ({ message }) => (warning = message) })
    await cluster.refused(['query', 'all', '--watch'], 2, 'BAD_INPUT', /not a listing or a custom query/)

    await cluster.good(['cluster', 'partition', '0'])
    await add()
    await sees(2)
    await until('the watcher at the isolated signer is warned', () => warning.includes('out of date'), 60_000)
    await cluster.good(['cluster', 'heal'])

    await cluster.good(['machine', 'upgrade', fileOf(2)])
    await sees(200)

    for (const command of ['down', 'up']) await cluster.good(['cluster', command])
    await add()
    await sees(201)
    assert.equal(seen, [1, 2, 200, 201])
    const { stdout } = await cluster.process(['query', 'n', '--watch'], { stopAt: /201/, stopAfterMs: 0 })
    assert.is(stdout, '201\n')
  } finally {
    client.close()
  }
})

test.run()
