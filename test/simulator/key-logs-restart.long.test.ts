// time limit: 900 s
/** More seeds of each scenario in `key-logs-restart.ts`. */
import { test } from 'uvu'
import { testRestarts } from './key-logs-restart.js'

testRestarts(6, 20)

test.run()
