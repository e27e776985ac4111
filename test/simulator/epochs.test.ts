/** Simulated reconfigurations: every third scenario with one seed. */
// time limit: 300 s
import { test } from 'uvu'
import { testEpochs } from './epochs.js'

testEpochs(1, 1, 3)

test.run()
