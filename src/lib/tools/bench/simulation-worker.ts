/** The entry point of the thread in `simulation-thread.ts`. It responds to each scenario with its figures. */
import { parentPort } from 'node:worker_threads'
import { type ErrorCode, MusigError, present } from '../../base/errors.js'
import { type Measurement, measureRun } from '../../simulator/scale/measure-run.js'
import type { Scenario } from '../../simulator/scenario.js'

/** An error travels as its fields, because it would lose its class between threads. */
export type SimulationResponse = Measurement | { type: 'error'; code: ErrorCode; message: string }

function respondTo(scenario: Scenario): SimulationResponse {
  try {
    return measureRun(scenario)
  } catch (error) {
    if (!(error instanceof MusigError)) throw error
    return { type: 'error', code: error.code, message: error.message }
  }
}

const port = present(parentPort, 'the port of the simulation thread')
port.on('message', (scenario: Scenario) => port.postMessage(respondTo(scenario)))
