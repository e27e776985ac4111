// time limit: 1800 s
/**
 * Linearizable reads in random runs (reads-runs.ts), with many fresh seeds. `READS_SEED` repeats
 * them.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { READ_RUNS, readRuns } from './reads-runs.js'

const first = Number(process.env['READS_SEED'] ?? Date.now() % 1_000_000_000)
console.log(`reads: READS_SEED=${first}`)
for (const [what, base] of READ_RUNS) test(what, () => assert.ok(readRuns(base, 40, first).answered > 250))

test.run()
