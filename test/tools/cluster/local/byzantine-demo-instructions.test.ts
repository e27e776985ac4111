/** The hint after `cluster up --byzantine` promises only evidence that can come. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { boundsOf } from '../../../../src/lib/protocol/model/manifest.js'
import type { ClusterFolder } from '../../../../src/lib/tools/cluster/cluster-folder.js'
import { provokeHint } from '../../../../src/lib/tools/cluster/local/byzantine-demo-instructions.js'

/** Returns the hint for n current signers, which follow `evicted` earlier ones. */
function hintFor(n: number, signer: number, strategy: string, evicted = 0): string {
  const signers = Array.from({ length: evicted + n }, (_, index) => ({
    index,
    publicKey: Uint8Array.of(index),
    evictedIn: index < evicted ? 1 : null,
  }))
  const folder = {
    name: 'default',
    read: () => ({ signers, peers: [], liars: [{ signers: [signer], strategy }] }),
    manifest: () => ({ ...boundsOf(n, { a: 1, b: 2 }), machine: 'ledger', signers: signers.slice(evicted) }),
  }
  return provokeHint(folder as unknown as ClusterFolder).join('\n')
}

test('the hint says so if a provable strategy leaves no evidence with so few signers', () => {
  for (const [n, signer, strategy, evicted] of [
    [1, 0, 'equivocate', 0],
    [2, 1, 'two-faced-initiator', 0],
    [3, 1, 'two-faced-initiator', 0],
    [3, 2, 'two-faced-initiator', 1],
    [2, 0, 'twin', 0],
    [3, 1, 'twin', 0],
    [2, 1, 'hidden-accepts', 0],
    [4, 1, 'two-faced-root', 0],
  ] as const)
    assert.match(hintFor(n, signer, strategy, evicted), `Signer ${signer} (${strategy}) will leave no evidence`)
})

test('the hint has only the commands if evidence can come, or never comes with that strategy', () => {
  for (const [n, signer, strategy, evicted] of [
    [2, 0, 'two-faced-initiator', 0],
    [3, 1, 'two-faced-initiator', 1],
    [4, 1, 'two-faced-initiator', 0],
    [3, 0, 'twin', 0],
    [3, 1, 'hidden-accepts', 0],
    [5, 1, 'two-faced-root', 0],
    [3, 1, 'silent', 0],
  ] as const)
    assert.match(hintFor(n, signer, strategy, evicted), /^Provoke .*: musig cluster provoke && musig inspect faults$/)
})

test.run()
