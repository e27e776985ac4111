/** What is found about each attack strategy among 31 signers with the default tolerance. */
// time limit: 3600 s
// alone
import { test } from 'uvu'
import { testFindings } from './detection-matrix.js'

testFindings({ n: 31, flags: [], signer: 12, group: [12, 13, 14] })

test.run()
