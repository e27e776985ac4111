/** A client gives a wide cluster no second batch or proof merely because the first one takes seconds. */
import { once } from 'node:events'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { FailureDetector } from '../../src/lib/client/connections/failure-detector.js'
import { patienceAmong } from '../../src/lib/client/connections/wide-patience.js'
import { SignerSelector } from '../../src/lib/client/submitting/signer-selection.js'
import { timingFor, writeTimeoutMs } from '../../src/lib/tools/cluster/default-timeouts.js'

const signersOf = (n: number) => Array.from({ length: n }, (_, signer) => signer)

/** Returns after how many probes a client leaves signer 0, which passes only the second one. */
async function probesUntilFailover(n: number): Promise<number> {
  let probes = 0
  const detector = new FailureDetector<number>(async (signer) => signer !== 0 || ++probes === 2)
  const { signal, end } = detector.wait(0, signersOf(n).slice(1), 1)
  await once(signal, 'abort')
  end()
  return probes
}

test('a signer of a wide cluster is left only after it has missed two probes in a row', async () => {
  assert.equal([await probesUntilFailover(64), await probesUntilFailover(65)], [1, 4])
})

test('the turn of a signer grows with a wide cluster', () => {
  const switchesIn320Seconds = (n: number) => {
    const selector = new SignerSelector(
      () => signersOf(n),
      async () => true,
    )
    const chosen = signersOf(320).map((second) => selector.next({ to: undefined, tried: new Set() }, 1000 * second))
    return chosen.filter((signer, i) => i > 0 && signer !== chosen[i - 1]).length
  }
  assert.equal([switchesIn320Seconds(64), switchesIn320Seconds(512)], [31, 3])
})

test('the patience grows with a wide cluster, but leaves half of the time to another signer', () => {
  assert.equal(
    [64, 100, 1023].map((n) => patienceAmong(n, 2_000, 10_000)),
    [2_000, 4_000, 5_000],
  )
})

test('a command waits for a write to a wide cluster longer than its signers wait for one hop', () => {
  assert.equal(
    [4, 64, 127, 1023].map((n) => writeTimeoutMs({ n, timing: timingFor(n) })),
    [10_000, 10_000, 15_876, 32_000],
  )
})

test.run()
