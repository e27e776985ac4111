/** A read of one key from several signers. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError } from '../../src/lib/base/errors.js'
import type { NodeConnections } from '../../src/lib/client/connections/node-connections.js'
import { readKeyFromSigners, type SignersRead } from '../../src/lib/client/reading/key-read.js'
import type { KeyReply } from '../../src/lib/client/reading/request-key.js'
import type { ResultVerifier } from '../../src/lib/client/verifying/result-verifier.js'

test('a read that fails on a value that is not JSON has an error code, and names the signer', async () => {
  const signers = [{ name: 'signer 0' } as SignersRead['signers'][number]]
  const reply = { queries: 'default', stored: { epoch: 0, height: 1, text: '{' } } as KeyReply
  const verifier = { manifest: { machine: 'append/1' } } as ResultVerifier
  const read = { path: 'k', key: 'k', fresh: false, signers, needed: 1, timeoutMs: 1000 }
  const error = await readKeyFromSigners({} as NodeConnections, verifier, async () => reply, read).catch(
    (error) => error,
  )
  assert.instance(error, MusigError)
  assert.match(error.message, 'signer 0 sent a malformed value of “k”')
})

test.run()
