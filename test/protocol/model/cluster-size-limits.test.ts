/** The arithmetic of protocol/why.md, *Votes fit*, for every cluster size. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toCbor } from '../../../src/lib/base/codec.js'
import { HEIGHTS_BYTES, ID_BYTES, pendingLimitInPromise } from '../../../src/lib/protocol/model/arrival-view.js'
import { maxMessageBytes, maxUnexecutedPerRoot } from '../../../src/lib/protocol/model/cluster-size-limits.js'
import { type Bounds, boundsOf } from '../../../src/lib/protocol/model/manifest.js'
import { largePromisesBytes } from '../../../src/lib/protocol/model/promise-size-limits.js'
import { LIMITS, MAX_BATCH_BYTES } from '../../../src/lib/protocol/model/protocol-limits.js'
import { MAX_BLOCKERS } from '../../../src/lib/protocol/model/signed-statement-digests.js'
import { MAX_COUNTS, MAX_LISTED_BATCHES, valueCodec } from '../../../src/lib/protocol/model/vote-tally.js'

/** The largest cluster that the guarantee covers with n − q Byzantine signers. */
const COVERED = 33

const TOLERANCES = [
  { a: 1, b: 3 },
  { a: 1, b: 2 },
  { a: 2, b: 3 },
  { a: 99, b: 100 },
]

function* clustersUpTo(signers: number): Generator<Bounds> {
  for (let n = 1; n <= signers; n++) for (const tolerance of TOLERANCES) yield boundsOf(n, tolerance)
}

/** Whether a vote can list all unexecuted batches, if each pair of signers adds `further` ones. */
function votesFit(bounds: Bounds, byzantine: number, further = 0): boolean {
  const perRoot = maxUnexecutedPerRoot(bounds)
  const pile = (bounds.n - byzantine) * (Math.floor(perRoot / 2) + 2 + byzantine * (perRoot + 1 + further))
  return pile <= pendingLimitInPromise(['k'], bounds.quorum)
}

test('a vote can list every unexecuted batch, whatever n − q Byzantine signers do', () => {
  for (const bounds of clustersUpTo(COVERED)) {
    for (let byzantine = 0; byzantine <= Math.max(1, bounds.crashBound); byzantine++)
      assert.ok(votesFit(bounds, byzantine), `${byzantine} of ${bounds.n}, quorum ${bounds.quorum}`)
    assert.ok(MAX_BLOCKERS >= pendingLimitInPromise(['k'], bounds.quorum))
  }
})

test('with the guard, that holds after a fence for one Byzantine signer at the tolerance 1/2', () => {
  for (let n = 2; n <= COVERED; n++)
    assert.ok(votesFit(boundsOf(n, { a: 1, b: 2 }), 1, 2 * LIMITS.undecidedPerInitiator), `${n} signers`)
})

test('larger clusters with the tolerance 1/2 have the bounds that the manual states', () => {
  const tolerated = (n: number) => {
    let byzantine = -1
    while (votesFit(boundsOf(n, { a: 1, b: 2 }), byzantine + 1)) byzantine++
    return byzantine
  }
  const sizes = Array.from({ length: LIMITS.signers }, (_, i) => i + 1).slice(COVERED)
  assert.equal([48, 64, 128].map(tolerated), [5, 3, 1])
  assert.is(
    sizes.find((n) => tolerated(n) < 0),
    245,
  )
})

test('a large ORDER holds the longest promise of every signer, a certificate and two values', () => {
  for (const { n, quorum, crashBound } of clustersUpTo(COVERED)) {
    const listed = pendingLimitInPromise(['k'], quorum)
    // A promise has a vote, a restated view and blockers.
    const promiseBytes = 2 * (HEIGHTS_BYTES + ID_BYTES * listed) + ID_BYTES * MAX_BLOCKERS + 256
    assert.ok(n * promiseBytes + LIMITS.messageBytes <= largePromisesBytes(n), `${n} signers`)
    assert.ok((crashBound + 2) * listed + LIMITS.batchesBack <= MAX_COUNTS, `${n} signers`)
  }
})

test('the largest value fits into an ordinary certificate, and that into a message with any batch', () => {
  const idOf = (i: number) => i.toString(16).padStart(64, '0')
  const bytesWith = (count: number) => {
    const inc = new Map(Array.from({ length: count }, (_, i) => [idOf(i), LIMITS.signers]))
    return toCbor(valueCodec, { base: new Map(), predecessors: [], tallies: { m: 1, inc } }).length
  }
  const countBytes = bytesWith(2) - bytesWith(1)
  assert.is(countBytes, 47)
  assert.ok(HEIGHTS_BYTES + ID_BYTES * MAX_LISTED_BATCHES + countBytes * MAX_COUNTS + 1024 <= LIMITS.messageBytes)
  assert.ok(LIMITS.messageBytes + MAX_BATCH_BYTES + 1024 <= maxMessageBytes(1))
  assert.ok(maxMessageBytes(LIMITS.signers) + 1024 <= LIMITS.recordBytes)
})

test.run()
