/** Compares the index of pending batches by key with plain lists. */
import fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { PendingBatches } from '../../../../src/lib/protocol/core/ordering/pending-batches.js'
import { freshSeed } from '../../../fresh-seed.js'

const seed = freshSeed()
console.log(`pending: seed ${seed}`)
const keys = fc.uniqueArray(fc.constantFrom('a', 'b', 'c', 'd', 'e'), { maxLength: 4 })

test('the pending batches on some keys are exactly those that have one of them', () => {
  fc.assert(
    fc.property(fc.array(fc.tuple(keys, fc.nat(9), keys), { maxLength: 60 }), (steps) => {
      const pending = new PendingBatches(true)
      const present = new Map<string, string[]>()
      steps.forEach(([given, gone, asked], i) => {
        pending.add({ id: `batch ${i}`, keys: given })
        present.set(`batch ${i}`, given)
        const going = [...present.keys()][gone]
        if (going !== undefined) {
          pending.remove({ id: going, keys: present.get(going) ?? [] })
          present.delete(going)
        }
        const on = (key: string) => [...present].filter(([, keys]) => keys.includes(key)).map(([batch]) => batch)
        assert.equal([...pending.conflictingWith(asked)], [...new Set(asked.flatMap(on))])
        for (const key of asked)
          assert.is(
            pending.someOn(key, (batch) => batch === `batch ${i}`),
            given.includes(key) && present.has(`batch ${i}`),
          )
      })
    }),
    { seed, numRuns: 500 },
  )
})

test.run()
