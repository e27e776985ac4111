// time limit: 400 s
/** `cluster up` starts the healthy nodes beside damaged stores, and its advice recovers the rest. */
import { cpSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { ClusterStatus } from '../../../../src/lib/tools/cluster/status/collect-status.js'
import { LiveCluster } from '../../../commands/live-cluster.js'
import { jsonOf } from '../../../commands/musig.js'
import { until } from '../../../until.js'

const cluster = new LiveCluster()
test.after(() => cluster.end())

async function states(): Promise<string[]> {
  const { signers } = jsonOf(await cluster.musig(['cluster', 'status', '--json'])) as unknown as ClusterStatus
  return signers.map(({ state }) => state)
}

function damage(store: string): void {
  const records = join(cluster.home, 'clusters', 'default', store, 'records')
  for (const name of readdirSync(records).filter((each) => each.endsWith('.ldb'))) {
    const table = readFileSync(join(records, name))
    table.writeUInt8(table.readUInt8(1) ^ 8, 1)
    writeFileSync(join(records, name), table, { flag: 'r+' })
  }
}

/** Runs the recovery commands that `cluster up` printed, and returns their number. */
async function followAdvice(stderr: string, ...flags: string[]): Promise<number> {
  const commands = [...stderr.matchAll(/^Warning: .* run: rm -r (\S+) && musig (.*)$/gm)]
  for (const [, folder = '', words = ''] of commands) {
    rmSync(folder, { recursive: true })
    await cluster.good([...words.split(' '), ...flags])
  }
  await until('all signers are ready', async () => (await states()).every((state) => state === 'ready'), 90_000)
  return commands.length
}

test('a damaged signer in a shared process and a damaged peer stay down, and the advice works', async () => {
  await cluster.good(['cluster', 'up', '-n', '5', '--tolerance', '1/2', '--pack', '5', '--peers', '1'])
  await cluster.tx(['open', 'alice', '100'])
  await cluster.good(['cluster', 'down'])
  for (const store of ['signers/2/store', 'peers/0']) damage(store)
  const { stdout, stderr } = await cluster.good(['cluster', 'up'])
  assert.match(stderr, /signer 2 stays down: the store in \S+ is damaged: \d+\.ldb has a wrong checksum/)
  assert.not.match(stdout, /peer/)
  await until('the others are ready', async () => `${await states()}` === 'ready,ready,down,ready,ready')
  assert.is((await cluster.tx(['open', 'bob', '100'])).status, 'executed')
  assert.is(await followAdvice(stderr), 2)
})

test('without a quorum the command fails, and the healthy signers keep running', async () => {
  await cluster.good(['cluster', 'down'])
  for (const index of [0, 4]) damage(`signers/${index}/store`)
  const { code, stderr } = await cluster.musig(['cluster', 'up', '--pack', '1'])
  assert.is(code, 3)
  assert.match(stderr, /the quorum is 4 signers, but only 3 can run/)
  assert.equal(
    (await states()).map((state) => state === 'down'),
    [true, false, false, false, true],
  )
  assert.is(await followAdvice(stderr, '--accept-fork-risk'), 2)
})

test('a signer whose key or store is unusable stays down, and the others start', async () => {
  const path = (name: string): string => join(cluster.home, 'clusters/default/signers', name)
  const cases = [
    { pack: '1', name: '4/key.json', spoil: () => writeFileSync(path('4/key.json'), '{'), why: 'is not JSON' },
    {
      pack: '5',
      name: '4/store',
      spoil: () => cpSync(path('3/store'), path('4/store'), { recursive: true }),
      why: 'belongs to another signer',
    },
  ]
  for (const { pack, name, spoil, why } of cases) {
    await cluster.good(['cluster', 'down'])
    renameSync(path(name), path('kept'))
    spoil()
    const { stderr } = await cluster.good(['cluster', 'up', '--pack', pack])
    assert.match(stderr, new RegExp(`signer 4 stays down: .*${why}.*musig cluster restart 4`))
    assert.not.match(stderr, 'rm -r')
    await until('the others are ready', async () => `${await states()}` === 'ready,ready,ready,ready,down')
    rmSync(path(name), { recursive: true })
    renameSync(path('kept'), path(name))
  }
  await cluster.good(['cluster', 'down'])
  await cluster.good(['cluster', 'up', '--pack', '1'])
})

test('a running signer whose table is damaged stops, and its log has the advice', async () => {
  damage('signers/1/store')
  await until('signer 1 stops', async () => (await states())[1] === 'down', 90_000)
  const log = readFileSync(join(cluster.home, 'clusters/default/logs/1.log'), 'utf8')
  assert.match(log, /is damaged: .*--accept-lost-history/)
})

test('no store is to be deleted while a decision may be in none of the intact ones', async () => {
  await cluster.good(['cluster', 'down'])
  // Signer 1 is damaged already.
  for (const store of ['signers/0/store', 'signers/2/store', 'signers/3/store']) damage(store)
  const { code, stderr } = await cluster.musig(['cluster', 'up'])
  assert.is(code, 3)
  assert.match(stderr, /signer 3 stays down: .*do not delete this store.* into an empty folder/, stderr)
  assert.not.match(stderr, 'rm -r')
})

test.run()
