/** The simulator's state machine. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MixingMachine } from '../../src/lib/simulator/order-sensitive-state-machine.js'

test('a snapshot restores keys outside ASCII', () => {
  const deps = ['k', 'é', '€', '😀']
  const [original, restored] = [new MixingMachine(), new MixingMachine()]
  original.apply({ deps } as never, { txId: 'first' } as never)
  restored.restore(original.snapshot())
  assert.equal(restored.digest(), original.digest())
  for (const key of deps) assert.is(restored.query(key), original.query(key))
})

test.run()
