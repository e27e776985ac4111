// time limit: 600 s
/** A store of version 0.1.0 is migrated completely, wherever the process is killed. */
import { test } from 'uvu'
import { declareCrashTest } from './legacy-stores.js'

declareCrashTest()

test.run()
