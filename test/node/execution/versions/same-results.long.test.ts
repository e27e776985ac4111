// time limit: 600 s
/** Checks that upgrades and repairs give the same results everywhere, for many histories. */
import { test } from 'uvu'
import { freshSeed } from '../../../fresh-seed.js'
import { ModelDisk } from './model-disk.js'
import { RealDisk } from './real-disk.js'
import { checkSameResults } from './same-results.js'

test('with a model of the runtime', async () => {
  for (let i = 0; i < 1000; i++)
    await checkSameResults(freshSeed() + i, {
      newDisk: (r) => new ModelDisk(r),
      isKeyed: true,
      epochs: 8,
      followers: 3,
    })
})

for (const isKeyed of [true, false])
  test(`with real files, starting with a ${isKeyed ? 'keyed' : 'whole-state'} machine`, async () => {
    for (let i = 0; i < 8; i++)
      await checkSameResults(freshSeed() + i, { newDisk: () => new RealDisk(), isKeyed, epochs: 4, followers: 2 })
  })

test.run()
