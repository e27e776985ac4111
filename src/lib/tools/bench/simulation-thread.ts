/**
 * Measures simulated runs on a thread of their own. A run of a thousand signers does not yield for many
 * seconds. On the main thread it would hold up Ctrl-C and the progress display, and a full heap would
 * abort the process.
 */
import { once } from 'node:events'
import { MusigError } from '../../base/errors.js'
import type { Measurement } from '../../simulator/scale/measure-run.js'
import type { Scenario } from '../../simulator/scenario.js'
import { startThread } from '../../system/worker-threads.js'
import type { SimulationResponse } from './simulation-worker.js'

/** Gives `work` a function that measures one run at a time, and ends the thread afterwards. */
export async function withSimulationThread<T>(
  signal: AbortSignal,
  work: (measure: (scenario: Scenario) => Promise<Measurement>) => Promise<T>,
): Promise<T> {
  const worker = startThread('simulation-worker', {})
  // `once` reports an error during a run. One that arrives after Ctrl-C must not crash the process.
  worker.on('error', () => {})
  const measure = async (scenario: Scenario): Promise<Measurement> => {
    worker.postMessage(scenario)
    const [response] = (await once(worker, 'message', { signal }).catch((error: NodeJS.ErrnoException) => {
      throw error.code === 'ERR_WORKER_OUT_OF_MEMORY' ? outOfMemory(scenario, error) : error
    })) as [SimulationResponse]
    if (response.type === 'error') throw new MusigError(response.code, response.message)
    return response
  }
  try {
    return await work(measure)
  } finally {
    await worker.terminate()
  }
}

function outOfMemory({ n, topology }: Scenario, cause: Error): MusigError {
  return new MusigError(
    'BAD_INPUT',
    `the simulation of a ${topology} of ${n} signers ran out of memory; use fewer signers or transactions, or raise NODE_OPTIONS=--max-old-space-size=MEGABYTES`,
    { cause },
  )
}
