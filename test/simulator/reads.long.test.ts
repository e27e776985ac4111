// time limit: 1800 s
/** Linearizable reads in random runs (reads-runs.ts), with many seeds. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { freshSeed } from '../fresh-seed.js'
import { READ_RUNS, readRuns } from './reads-runs.js'

const first = freshSeed()
for (const [what, base] of READ_RUNS) test(what, () => assert.ok(readRuns(base, 40, first).answered > 250))

test.run()
