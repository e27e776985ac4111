// runs in CI
/** Tests upgrades and repairs with real machine files, threads and value stores. */
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { readMachineCode } from '../../../../src/lib/node/execution/machine-code.js'
import { findMachineFile } from '../../../../src/lib/node/execution/machine-files.js'
import { migratedEntries } from '../../../../src/lib/node/execution/versions/migrate-entries.js'
import { rehearseMigration } from '../../../../src/lib/node/replica/migration-rehearsal.js'
import { scratchInMemory } from '../../../../src/lib/tools/test-kit/scratch-in-memory.js'
import { batch, expectedResults, repair, tx, upgrade, type Version } from './history.js'
import { RealDisk } from './real-disk.js'
import { TestNode } from './test-node.js'

const whole = (number: number, more?: Partial<Version>): Version => ({ number, isKeyed: false, fixes: number, ...more })
const keyed = (number: number, more?: Partial<Version>) => whole(number, { isKeyed: true, ...more })

async function fileOf(disk: RealDisk, version: Version) {
  const name = disk.nameOf(version)
  return { name, file: (await findMachineFile(disk.folder, name)) ?? '' }
}

test('whole-state and keyed versions hand their state on, and a restart repeats no keyed migration', async () => {
  const disk = new RealDisk()
  const node = await new TestNode(disk, whole(0)).restart()
  for (const version of [whole(1), keyed(2), keyed(3)]) node.add(batch(tx('ab'), tx('c')), upgrade(version))
  node.add(batch(tx('ad')))
  const expected = expectedResults(whole(0), node.journal)
  const digest = await node.assertResults(expected)
  assert.is(`${node.runtime.machine.watch.name}/keyed`, disk.nameOf(keyed(3)))
  await node.restart()
  assert.equal([await node.assertResults(expected), disk.migrations], [digest, 2])
  await node.stop()
})

test('two old keys with one new key are fatal, and so is a repair with the other interface', async () => {
  const node = await new TestNode(new RealDisk(), keyed(0)).restart()
  const merging = upgrade(keyed(1, { migration: "[['all', 1]]" }))
  node.add(batch(tx('ab')), merging)
  await node.settle()
  assert.match(node.queue.halt.fatal[0]?.reason ?? '', /^the upgrade to sha256:.* failed: .*“all” twice/)
  node.add(repair(whole(2), merging))
  await node.settle()
  assert.equal(node.fatal, [merging.id])
  assert.match(node.queue.halt.fatal[0]?.reason ?? '', /^the repair to .* the state needs a keyed machine/)
  node.add(repair(keyed(3), merging), batch(tx('a')))
  await node.assertResults(expectedResults(keyed(0), node.journal))
  await node.stop()
})

test('a rehearsal gives the digest that a node reaches', async () => {
  const disk = new RealDisk()
  const node = await new TestNode(disk, whole(0)).restart()
  node.add(batch(tx('ab')))
  await node.settle()
  const state = { type: 'snapshot', snapshot: node.runtime.machine.snapshot() } as const
  const { digest, entries } = await rehearseMigration(
    await fileOf(disk, keyed(1)),
    state,
    join(disk.folder, 'rehearsal'),
  )
  node.add(upgrade(keyed(1)))
  assert.equal(
    { digest, entries },
    { digest: await node.assertResults(expectedResults(whole(0), node.journal)), entries: 2 },
  )
  await node.stop()
})

const ENDLESS = "(function* () { for (let i = 0; ; i++) yield ['k' + i, 'x'.repeat(10000)] })()"

test('a migration that never ends fails at the limit on its size', async () => {
  const { name, file } = await fileOf(new RealDisk(), keyed(1, { migration: ENDLESS }))
  const state = { type: 'snapshot', snapshot: Buffer.from('[]') } as const
  const groups = migratedEntries(await readMachineCode(name, file), state, scratchInMemory, undefined, {
    bytes: 2_000_000,
    growth: 16,
  })
  const read = async () => {
    for await (const _ of groups);
  }
  assert.match(await read().then(String, String), 'the migration makes more than 2000032 bytes')
})

test('a node stops in the middle of a migration, and its state is that before the upgrade', async () => {
  const disk = new RealDisk()
  const node = await new TestNode(disk, keyed(0)).restart()
  const endless = upgrade(keyed(1, { migration: ENDLESS }))
  node.add(batch(tx('ab')), endless)
  while (disk.migrations === 0) await new Promise((resolve) => setTimeout(resolve, 10))
  await node.stop()
  node.add(repair(keyed(0), endless), batch(tx('a')))
  await node.restart()
  await node.assertResults(expectedResults(keyed(0), node.journal))
  await node.stop()
})

test.run()
