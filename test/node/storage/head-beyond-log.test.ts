// runs in CI
/** A forged snapshot cannot make a trial hash billions of entries that a log lacks (SNAP-16). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { NO_HEAD } from '../../../src/lib/protocol/core/ordering/storage-for-dependency-key-logs.js'
import { Learner } from '../../../src/lib/protocol/following/learner.js'
import { compactMemory } from '../../../src/lib/protocol/indexes/indexes.js'
import { FAKE } from '../../protocol/core/small-cluster.js'
import { manifest } from '../../protocol/following/lone-learner.js'

const ID = 'ab'.repeat(32)
const HIGHEST = 2 ** 32 - 1

for (const isCompact of [false, true])
  test(`a log ${isCompact ? 'in tables' : 'in maps'} has no head beyond its end`, () => {
    const { logs } = new Learner({ manifest, crypto: FAKE, ...(isCompact && { memory: compactMemory({}) }) }).journal
    logs.beginAt('overflows', HIGHEST, NO_HEAD)
    logs.append(ID, ['overflows', 'short'])
    logs.hash(() => false)
    assert.not.equal(logs.store.headOf('short', 1), NO_HEAD)
    assert.equal(logs.store.headOf('short', 2), NO_HEAD)
    assert.equal(logs.store.headOf('short', 2 ** 52), NO_HEAD)
    assert.equal(logs.store.headOf('overflows', HIGHEST), NO_HEAD)
  })

test.run()
