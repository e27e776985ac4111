/**
 * Turns initial values into a state export, which then becomes the genesis state like any other
 * (state-machines.md, *Initial values*).
 */

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { compareText, toHex } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import type { ExportHeader } from '../../contract/state-export.js'
import { EPOCH_KEY, normalizeKey } from '../../core/model/dependency-keys.js'
import { GENESIS_FILE } from '../../execution/genesis-state.js'
import { writeExportFile } from '../../execution/state-export-file.js'
import { checkMachineFile } from '../../execution/state-machine-loader.js'
import { keyedBuiltIn } from '../../machines/built-in-machines.js'
import { isGrantsKey, validateGrants } from '../../machines/grants.js'
import { expandReaders } from '../../machines/initial-grants.js'
import { digestOfEntries } from '../../machines/keyed-state-digest.js'
import type { StoredEntry } from '../../machines/keyed-state-machine.js'
import { hasGrants, isKeyedMachine, newestName } from '../../machines/state-machine-versions.js'
import { toStoredText, validateStoredEntry } from '../../machines/stored-values.js'
import { requireTimerIn } from '../../machines/timers.js'
import { Keyring, readPublicKey } from '../../node/keys/keyring.js'
import { readJsonFile } from '../../node/process/config-files.js'
import { withAppEntries } from '../apps/initial-rows.js'
import { DEFAULTS } from '../local/start-cluster.js'
import { timeBoundFields } from '../time-bound.js'
import { NO_SOURCE_CLUSTER } from './import-state.js'

/** A parsed file of initial values. */
interface InitialValues {
  file: string
  json: unknown
}

/** The settings of a new cluster that determine its state machine and its genesis state. */
interface Choices {
  machine?: string | undefined
  machineFile?: string | undefined
  timeBoundMs?: number | undefined
  genesisFile?: string | undefined
}

/** No cluster has exported this state, so no signer needs to confirm it. */
const ORIGIN: Omit<ExportHeader, 'machine' | 'digest'> = {
  source: {
    cluster: 'initial values',
    clusterId: NO_SOURCE_CLUSTER,
    epoch: 0,
    batches: 0,
    transactions: 0,
    isCurrent: true,
  },
  settings: [],
  confirmation: { signers: [], needed: 0 },
}

/**
 * Calls `create` with the path of the genesis state, which is a temporary export if there are initial
 * values. Throws `BAD_INPUT` if they do not suit the state machine.
 */
export async function withInitialValues<T>(
  values: InitialValues | undefined,
  choices: Choices,
  create: (genesisFile: string | undefined) => Promise<T>,
): Promise<T> {
  if (!values) return create(choices.genesisFile)
  const { machine: typed = DEFAULTS.machine, machineFile } = choices
  const chosen = machineFile === undefined ? newestName(typed) : await checkMachineFile(machineFile)
  const { machine } = timeBoundFields({ ...choices, distanceMs: 0 }, chosen, false)
  if (!isKeyedMachine(machine))
    throw new MusigError(
      'BAD_INPUT',
      `initial values need a keyed state machine, but ${machineFile ?? machine} keeps its own state; choose another --machine`,
    )
  const entries = entriesOf(await withAppEntries(values, machine, machineFile), machine)
  const header = { machine, digest: toHex(digestOfEntries(entries)), ...ORIGIN }
  const folder = await mkdtemp(join(tmpdir(), 'musig-initial-values-'))
  const file = join(folder, GENESIS_FILE)
  async function* groups() {
    yield entries
  }
  try {
    await writeExportFile(file, { header, type: 'entries', entries: groups() })
    return await create(file)
  } catch (error) {
    if (!(error instanceof MusigError) || !error.message.includes(file)) throw error
    throw new MusigError(
      error.code,
      error.message.replaceAll(file, () => values.file),
      { cause: error },
    )
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

/** Returns the stored form of the values, in the order of an export. */
export function entriesOf({ file, json }: InitialValues, machine: string): StoredEntry[] {
  const refuse = (problem: string) => new MusigError('BAD_INPUT', `${file}: ${problem}`)
  if (typeof json !== 'object' || json === null || Array.isArray(json) || Object.keys(json).length === 0)
    throw refuse('it must map at least one key to its value, as in {"admin": "ab12…"} or “admin: ab12…”')
  if (Reflect.get(json, 'format') === 'musig-state') throw refuse('it is a state export; give it with --genesis')
  const entries = new Map<string, string>()
  const given = Object.entries(json)
  for (const [typed, value] of hasGrants(machine) ? given.flatMap(expandReaders) : given) {
    const key = normalizeKey(typed, `${file}: the key`)
    if (key === EPOCH_KEY) throw refuse(`the key “${key}” is reserved`)
    if (entries.has(key)) throw refuse(`the key “${key}” appears twice, in different spellings; leave one out`)
    let text: string
    try {
      text = toStoredText(value)
      requireTimerIn(key, text)
    } catch (error) {
      throw error instanceof TypeError ? refuse(`“${key}”: ${error.message}`) : error
    }
    const problem =
      validateStoredEntry(key, text) ??
      (isGrantsKey(key) && hasGrants(machine) ? validateGrants(key, value) : undefined)
    if (problem !== undefined) throw refuse(problem)
    const misfit = keyedBuiltIn(machine)?.validateEntry?.(key, text)
    if (misfit !== undefined) throw refuse(`${misfit}; correct it, or give your own state machine with --machine`)
    entries.set(key, text)
  }
  return [...entries].sort(([a], [b]) => compareText(a, b))
}

/**
 * Returns a function that finds a client's public key, by its name in the home folder or by the path
 * of its public file. It needs no passphrase, and throws `NOT_FOUND` or `BAD_INPUT`.
 */
export function publicKeyFinder(home: () => string) {
  return async (reference: string, folder: string): Promise<string> => {
    const isPath = /[/\\]|\.json$/.test(reference)
    if (isPath && !reference.endsWith('.pub.json'))
      throw new MusigError('BAD_INPUT', `${reference} is not a public key file, whose name ends in .pub.json`)
    const { kind, publicKey } = isPath
      ? readPublicKey(await readJsonFile(resolve(folder, reference)), reference)
      : await new Keyring(join(home(), 'keys')).find(reference).catch((error: unknown) => {
          if (!(error instanceof MusigError) || error.code !== 'NOT_FOUND') throw error
          const advice = `create it with: musig keys gen --kind client --name ${reference || 'NAME'}`
          throw new MusigError('NOT_FOUND', `${error.message}; ${advice}`, { cause: error })
        })
    if (kind !== 'client') throw new MusigError('BAD_INPUT', `“${reference}” is a signer’s key, not a client’s`)
    return toHex(publicKey)
  }
}
