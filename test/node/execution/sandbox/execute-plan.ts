/** A program that executes the plan in its argument with one restart, and prints the outcome. */

import { toHex } from '../../../../src/lib/base/bytes.js'
import { machineFileName, readMachineCode } from '../../../../src/lib/node/execution/machine-code.js'
import { OWN_WORK } from '../../../../src/lib/system/caller.js'
import { until } from '../../../until.js'
import { Bench, newFolder, openValues, type Scripted, startPooled } from '../keyed/runtime-bench.js'

export interface Plan {
  file: string
  batches: Scripted<object>[][]
  workers: number
  restartAt: number
}

async function execute({ file, batches, workers, restartAt }: Plan): Promise<object> {
  const code = await readMachineCode(await machineFileName(file), file)
  const folder = newFolder()
  async function runUpTo(end: number): Promise<object> {
    // Without spare cores, the pool grows only for slow calls, and on a fast host no call is slow.
    const runtime = await startPooled(code, { workers, spareCores: () => workers, values: await openValues(folder) })
    // The pool grows only while calls wait.
    while (end === batches.length && runtime.workers < workers)
      await Promise.allSettled(Array.from({ length: 16 }, () => runtime.query('busy', undefined, OWN_WORK)))
    const bench = new Bench<typeof runtime, object>(runtime)
    for (const batch of batches.slice(0, end)) bench.start(batch)
    await until('all receipts', () => bench.commitAll())
    const outcome = { receipts: bench.batches.map(({ receipts }) => receipts), digest: toHex(runtime.digest()) }
    await runtime.values.flush()
    await runtime.close()
    return outcome
  }
  await runUpTo(restartAt)
  return runUpTo(batches.length)
}

process.stdout.write(JSON.stringify(await execute(JSON.parse(process.argv[2] ?? ''))))
