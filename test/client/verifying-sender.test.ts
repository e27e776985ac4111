// runs in CI
/** A verifying client takes no forged result or rejection from one signer. */
import { test } from 'uvu'
import { testForgedResults } from './forged-writes.js'

testForgedResults()

test.run()
