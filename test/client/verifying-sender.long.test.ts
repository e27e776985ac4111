/** A verifying client when a signer stalls, gives no proofs, or has been evicted. */
import { test } from 'uvu'
import { testStallsAndFallbacks } from './forged-writes.js'

testStallsAndFallbacks()

test.run()
