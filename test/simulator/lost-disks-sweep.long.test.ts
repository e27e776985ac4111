// time limit: 900 s
/**
 * Signers that lose their disks while the others prune, at thirty seeds for each kind of
 * fault.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { freshSeed } from '../fresh-seed.js'
import { begins, KINDS } from './lost-disks.js'

for (const [name, more] of KINDS)
  test(name, () => {
    const first = freshSeed(100_000)
    console.log(`${name}: seeds ${first} to ${first + 29}`)
    const begun = Array.from({ length: 30 }, (_, i) => begins(first + i, more)).filter((one) => one).length
    assert.ok(begun > 0, 'nobody began from a snapshot')
  })

test.run()
