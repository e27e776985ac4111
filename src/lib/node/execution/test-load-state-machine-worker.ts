/**
 * Worker thread that test-loads a state machine module before a cluster is created with it. The
 * thread keeps the module's output, and anything that it leaves running, away from the command.
 */
import { parentPort, workerData } from 'node:worker_threads'
import { MusigError } from '../../base/errors.js'
import { loadMachine, type TrialData, type TrialResult } from './state-machine-loader.js'

const { name, file } = workerData as TrialData
const result: TrialResult = await loadMachine(name, file).then(
  () => null,
  (error: unknown) => ({
    code: error instanceof MusigError ? error.code : 'INTERNAL',
    message: error instanceof Error ? error.message : String(error),
  }),
)
parentPort?.postMessage(result)
