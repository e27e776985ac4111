/**
 * Turns initial values into a state export, which then becomes the genesis state like any other
 * (building/tables.md, *Initial values*).
 */

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { toHex } from '../../../base/bytes.js'
import { MusigError, namesPath, withOriginalPath } from '../../../base/errors.js'
import { GENESIS_FILE } from '../../../node/execution/genesis-state.js'
import { writeExportFile } from '../../../node/execution/state-export-file.js'
import { checkMachineFile } from '../../../node/execution/state-machine-loader.js'
import { Keyring, readPublicKey } from '../../../node/keys/keyring.js'
import { readJsonFile } from '../../../node/process/config-files.js'
import type { ExportHeader } from '../../../protocol/contract/state-export.js'
import { digestOfEntries } from '../../../protocol/machines/keyed-state-digest.js'
import { DEFAULT_MACHINE, isKeyedMachine, newestName } from '../../../protocol/machines/state-machine-versions.js'
import { withAppEntries } from '../apps/initial-rows.js'
import { requireSandbox, type SandboxChoice } from '../require-sandbox.js'
import { timeBoundFields } from '../time-bound.js'
import { NO_SOURCE_CLUSTER } from './import-state.js'
import { entriesOf, type InitialValues } from './initial-entries.js'

/** The settings of a new cluster that determine its state machine and its genesis state. */
interface Choices extends SandboxChoice {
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
  const { machine: typed = DEFAULT_MACHINE, machineFile } = choices
  if (machineFile !== undefined) await requireSandbox(machineFile, choices)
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
    throw namesPath(error, file) ? withOriginalPath(error, file, values.file) : error
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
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
