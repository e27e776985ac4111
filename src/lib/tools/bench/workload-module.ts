/**
 * Takes the transactions of a benchmark from a user's module (building/testing.md, *Measuring your application*).
 */
import { statSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { MusigError, reasonOf } from '../../base/errors.js'
import type { Client } from '../../client/client.js'
import { jsonPayload, type Submission } from '../../client/submitting/submit-new.js'
import { messageOf } from '../../protocol/machines/untrusted-calls.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import type { Transaction } from '../../protocol/model/transaction.js'
import { unlessAborted } from '../../system/unless-aborted.js'
import type { BenchSettings } from './benchmark-settings.js'
import { BenchWorkload } from './benchmark-workload.js'
import { type Workload, WorkloadError, type WorkloadRequest } from './load-generator.js'

interface WorkloadModule {
  setup?(client: Client): unknown
  transaction(index: number): unknown
}

const FIELDS = ['payload', 'deps', 'secretKey', 'expiresIn', 'depsIfNone']

/** Throws `BAD_INPUT` if the file does not load, or is not a workload. */
export async function importWorkload(file: string): Promise<WorkloadModule> {
  let exports: Partial<WorkloadModule>
  try {
    if (!statSync(file).isFile()) throw new Error('it is not a file')
    exports = await import(pathToFileURL(file).href)
  } catch (error) {
    const advice = /\.m?ts$/.test(file) ? '; compile it, and name the JavaScript file' : ''
    throw new WorkloadError(`cannot load the workload ${file}: ${reasonOf(error)}${advice}`, error)
  }
  if (typeof exports.transaction === 'function') return exports as WorkloadModule
  throw new WorkloadError(`the workload ${file} must export a function “transaction” that returns { payload, deps }`)
}

/** Returns the module that the settings name, after its `setup`, or else the built-in workload. */
export async function openWorkload(
  client: Client,
  manifest: Manifest,
  settings: BenchSettings,
  signal: AbortSignal,
): Promise<Workload> {
  const file = settings.workload
  if (file === undefined) return new BenchWorkload(manifest, settings)
  const module = await importWorkload(file)
  try {
    await unlessAborted(Promise.resolve(module.setup?.(client)), signal)
  } catch (error) {
    signal.throwIfAborted()
    const code = error instanceof MusigError ? error.code : 'BAD_INPUT'
    throw new MusigError(code, `the workload ${file} failed in setup: ${messageOf(error)}`, { cause: error })
  }
  return new ModuleWorkload(file, module, client)
}

class ModuleWorkload implements Workload {
  #count = 0
  /** The first fault of the module. It stops every client, not only the one that met it. */
  #fault: WorkloadError | undefined

  constructor(
    private readonly file: string,
    private readonly module: WorkloadModule,
    private readonly client: Client,
  ) {}

  async request(count: number): Promise<WorkloadRequest> {
    if (this.#fault) throw this.#fault
    return { transactions: await Promise.all(Array.from({ length: count }, () => this.#create(this.#count++))) }
  }

  async #create(index: number): Promise<Transaction> {
    try {
      return await this.client.prepare(submissionOf(await this.module.transaction(index)))
    } catch (error) {
      // Finding the keys is a request, whose errors the benchmark counts like those of any other.
      if (error instanceof MusigError && error.code !== 'BAD_INPUT') throw error
      const message = `the workload ${this.file} failed in transaction(${index}): ${messageOf(error)}`
      this.#fault ??= new WorkloadError(message, error)
      throw this.#fault
    }
  }
}

/**
 * The client validates the values. A misspelled `secretKey` would measure unsigned transactions.
 */
function submissionOf(given: unknown): Submission {
  if (typeof given !== 'object' || given === null || !('payload' in given) || !('deps' in given))
    throw new TypeError('it must return an object with “payload” and “deps”')
  const unknown = Object.keys(given).find((name) => !FIELDS.includes(name))
  if (unknown !== undefined) throw new TypeError(`“${unknown}” is not one of the fields ${FIELDS.join(', ')}`)
  const { payload } = given
  return { ...(given as Submission), payload: payload instanceof Uint8Array ? payload : jsonPayload(payload) }
}
