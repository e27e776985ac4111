// runs in CI
/** Simulated reconfigurations: every sixth scenario with one seed. */
// time limit: 300 s
import { test } from 'uvu'
import { testEpochs } from './epochs.js'

testEpochs(1, 1, 6)

test.run()
