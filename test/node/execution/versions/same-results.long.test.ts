// time limit: 1200 s
/** Checks that upgrades and repairs give the same results everywhere, for many histories. */
import { test } from 'uvu'
import { freshSeed } from '../../../fresh-seed.js'
import { ModelDisk } from './model-disk.js'
import { RealDisk } from './real-disk.js'
import { checkSameResults } from './same-results.js'

const withModel = (seed: number) =>
  checkSameResults(seed, { newDisk: (r) => new ModelDisk(r), isKeyed: true, epochs: 8, followers: 3 })
const withFiles = (seed: number, isKeyed: boolean) =>
  checkSameResults(seed, { newDisk: () => new RealDisk(), isKeyed, epochs: 4, followers: 2 })

test('with a model of the runtime', async () => {
  for (let i = 0; i < 1000; i++) await withModel(freshSeed() + i)
})

for (const isKeyed of [true, false])
  test(`with real files, starting with a ${isKeyed ? 'keyed' : 'whole-state'} machine`, async () => {
    for (let i = 0; i < 8; i++) await withFiles(freshSeed() + i, isKeyed)
  })

test('a node restarts while it applies a repair', () => withModel(259254608))

test('a node crashes while a batch of its whole-state machine waits for its commit', () => withFiles(259254237, false))

test.run()
