/** One seed of each scenario in `key-logs-restart.ts`. */
// not a unit test: it simulates several epochs of whole clusters
import { test } from 'uvu'
import { testRestarts } from './key-logs-restart.js'

testRestarts(5, 1)

test.run()
