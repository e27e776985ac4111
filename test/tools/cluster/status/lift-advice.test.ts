/** While a signer is ignored, the status advises lifting that order, before any risk of a fork. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { ClusterStatus } from '../../../../src/lib/tools/cluster/status/collect-status.js'
import { nonVotingWarnings } from '../../../../src/lib/tools/cluster/status/warn-about-non-participating-nodes.js'

function warningWith(ignoring: number[], second = ignoring): string {
  const waiting = { state: 'no quorum', url: 'http://127.0.0.1:1', returning: null, evictedIn: null, seat: 0 }
  const signers = [
    { ...waiting, index: 0, ignoring },
    { ...waiting, index: 1, ignoring: second },
    { ...waiting, index: 2, state: 'returns', returning: { stage: 'next-epoch', awaits: [], lacks: 0 } },
    { ...waiting, index: 3 },
  ]
  const status = { cluster: 'bank', ready: false, peers: [], signers, syncByzantineBound: 1 }
  return nonVotingWarnings(status as unknown as ClusterStatus).join()
}

test('a signer that has lost its store needs the ignored one, and no risk', () => {
  assert.match(warningWith([3]), 'musig cluster ignore 3 --lift --cluster bank')
  assert.not.match(warningWith([3]), 'accept-fork-risk')
  assert.match(warningWith([]), 'accept-fork-risk')
})

test('the claims of one signer cannot hide the advice on a lost store', () => {
  for (const claimed of [[3], [3, 3], [1, 2, 3]])
    assert.match(warningWith(claimed, []), /first lift .*--lift.*if that does not help.*--accept-fork-risk/)
})

test.run()
