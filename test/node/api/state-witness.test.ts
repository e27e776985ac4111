import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { StateWitness } from '../../../src/lib/node/api/reads/state-witness.js'

test('a signer that upgrades while it computes a digest reports the digest of the machine that it names', async () => {
  const runtime = { name: 'kv' }
  const digests = {
    async read() {
      const machineDigest = `digest of ${runtime.name}`
      runtime.name = 'append'
      return { executed: 1, machineDigest }
    },
  }
  const state = { executor: { runtime, queue: { onCommit: () => () => {} } } }
  const witness = new StateWitness(state as never, digests as never, async () => true)
  const { machine, digest } = await witness.respondTo(new URL('http://node/api/state-digest'), () => false)
  witness.close()
  assert.is(digest, `digest of ${machine}`)
})

test.run()
