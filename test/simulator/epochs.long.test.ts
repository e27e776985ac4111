/** Simulated reconfigurations: every scenario with many seeds. */
// time limit: 1800 s
import { test } from 'uvu'
import { testEpochs } from './epochs.js'

testEpochs(100, 10)

test.run()
