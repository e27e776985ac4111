// runs in CI
// time limit: 400 s
/** A signer that never ran completes a quorum after an outage, but only from its first store. */
import { rmSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { createFirstStore } from '../../src/lib/node/storage/first-store.js'
import { RetentionCluster } from './retention-fixture.js'

const SURVIVORS = [0, 1, 2]
const DEAD = 3
const NEW = 4
const cluster = await RetentionCluster.create(5, 3, 50)
const { store = '', key = '' } = cluster.files.configs[NEW] ?? {}

test.after(() => cluster.end())

test('a signer with its first store votes after state sync, although another signer is dead', async () => {
  for (const index of [...SURVIVORS, DEAD]) await cluster.start(index)
  cluster.startLoad()
  for (const index of SURVIVORS) await cluster.until(index, 'prunes', ({ pruned }) => pruned > 0)
  await cluster.stopLoad()
  for (const index of [DEAD, ...SURVIVORS]) await cluster.stop(index)
  await createFirstStore(store)
  for (const index of [...SURVIVORS, NEW]) await cluster.start(index)
  await cluster.until(NEW, 'votes', ({ health, pruned }) => health === 'ready' && pruned > 0)
  assert.is((await cluster.submit(0)).receipt?.ok, true)
})

test('a used store cannot be declared the first', async () => {
  assert.is(await createFirstStore(store).catch(({ code }) => code), 'ALREADY_EXISTS')
})

for (const [what, prepare] of [
  ['is wrongly declared the first', () => createFirstStore(store)],
  ['has no rollback-protection file', () => rmSync(`${key}.${cluster.files.manifest.clusterId.slice(0, 8)}.history`)],
] as const)
  test(`a signer does not vote from a second store that ${what}`, async () => {
    await cluster.stop(NEW)
    rmSync(store, { recursive: true })
    await prepare()
    await cluster.start(NEW)
    await cluster.until(NEW, 'has a snapshot', ({ pruned }) => pruned > 0)
    assert.is.not((await cluster.status(NEW)).lost, null)
  })

test.run()
