/**
 * Creates the genesis manifest and the address file of a cluster with several operators, from the
 * public key file and the link address that each operator provides.
 */

import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { toHex } from '../../../base/bytes.js'
import { MusigError, reasonOf } from '../../../base/errors.js'
import { normalized } from '../../../base/normalize-user-input.js'
import { GENESIS_FILE } from '../../../node/execution/genesis-state.js'
import { checkMachineFile } from '../../../node/execution/state-machine-loader.js'
import { newestName } from '../../../protocol/machines/state-machine-versions.js'
import { type Fanout, treeFields } from '../../../protocol/model/fanout.js'
import { type Manifest, makeManifest, manifestToJson, parseTolerance } from '../../../protocol/model/manifest.js'
import { makeFolders } from '../../../system/file-owner.js'
import { withFileLock } from '../../../system/lock-file.js'
import { copyPrivateFile } from '../../../system/private-files.js'
import { fileIdentity } from '../../../system/same-file.js'
import { hideFromGit } from '../../../system/secret-folder.js'
import { writeJson } from '../cluster-folder.js'
import { deploymentTiming, WINDOW } from '../default-timeouts.js'
import { consensusSettings, newSalt } from '../new-cluster-defaults.js'
import { type OrderMode, orderField } from '../order-mode.js'
import { requireSandbox, type SandboxChoice } from '../require-sandbox.js'
import type { SignerWithAddress } from '../signer-arguments.js'
import { inheritRules } from '../state-export/cluster-settings.js'
import { genesisFields, genesisWarnings, prepareGenesis } from '../state-export/import-state.js'
import { timeBoundFields } from '../time-bound.js'

/** The settings of the genesis manifest, on which the operators agree. */
export interface GenesisSettings extends SandboxChoice {
  name: string
  /** The tolerance, written as `1/2` or `0.5`. */
  tolerance: string | undefined
  /** The name of a built-in state machine. Mutually exclusive with `machineFile`. */
  machine?: string | undefined
  /** The path of the state machine's file. */
  machineFile?: string | undefined
  /** The path of the state export from which the cluster starts. */
  genesisFile?: string | undefined
  tree: 'random' | 'regional'
  /** If undefined, the fanout follows from the tolerance. */
  fanout: Fanout | undefined
  /** The largest one-way latency between two signers. */
  distanceMs: number
  /** Δ of the synchrony guard. If undefined, Δ is derived from `distanceMs`. */
  deltaMs: number | undefined
  /** The retention period in seconds; 0: none. */
  retentionSeconds: number | undefined
  /** The time bound in milliseconds; 0: none; undefined: the default. */
  timeBoundMs?: number | undefined
  /** How transactions are ordered; undefined: the default order. */
  order?: OrderMode | undefined
  /** The seed of the salt; undefined: a random salt. */
  seed?: string | undefined
}

/** The retention period of a deployed cluster by default (operating/storage.md): one day. */
export const DEFAULT_RETENTION_SECONDS = 86_400

/**
 * Returns the genesis manifest for these signers. Throws `BAD_INPUT`, for example if two signers
 * have the same key, or `NOT_FOUND` for a missing state machine file.
 */
export async function makeGenesisManifest(
  settings: GenesisSettings,
  signers: readonly SignerWithAddress[],
  warn?: (line: string) => void,
): Promise<Manifest> {
  const { machine = '', machineFile, genesisFile, tree, distanceMs } = settings
  const name = normalized(settings.name)
  if (name === '') throw new MusigError('BAD_INPUT', 'the cluster has no name; give one, such as bank')
  const { tolerance, deltaMs, fanout } = consensusSettings(settings)
  if (machineFile !== undefined) await requireSandbox(machineFile, settings)
  const chosen = machineFile === undefined ? newestName(machine) : await checkMachineFile(machineFile)
  const genesis = genesisFile === undefined ? undefined : await prepareGenesis(genesisFile, settings)
  const rules = { ...settings, ...inheritRules(settings, genesis) }
  const { retentionSeconds = DEFAULT_RETENTION_SECONDS } = rules
  const timeFields = timeBoundFields(rules, genesis?.machine ?? chosen, genesis !== undefined)
  const manifest = makeManifest({
    name,
    epoch: 0,
    salt: newSalt(settings.seed),
    tolerance: parseTolerance(tolerance),
    deltaMs,
    ...(genesis && genesisFields(genesis)),
    ...timeFields,
    ...orderField(rules, timeFields),
    priority: 'epoch',
    test: false,
    ...treeFields(tree, fanout, signers.length),
    window: WINDOW,
    ...(retentionSeconds > 0 && { retentionSeconds }),
    timing: deploymentTiming(distanceMs),
    signers: signers.map(({ signer: { kind: _, ...entry } }) => entry),
  })
  if (genesis) for (const line of genesisWarnings(genesis, manifest)) warn?.(line)
  return manifest
}

/** The paths of the files that `manifest create` writes. */
export interface GenesisFiles {
  manifest: string
  addresses: string
  /** The copy of the genesis state, if the manifest has one. */
  genesis?: string
}

/**
 * Writes `manifest.json` and `addresses.json` into a folder, with a copy of `genesisFile` if it is
 * given. Throws `BAD_INPUT` if one of the files exists.
 */
export async function writeGenesisFiles(
  folder: string,
  manifest: Manifest,
  signers: readonly SignerWithAddress[],
  genesisFile?: string,
): Promise<GenesisFiles> {
  const files = { manifest: join(folder, 'manifest.json'), addresses: join(folder, 'addresses.json') }
  const genesis = join(folder, GENESIS_FILE)
  const needsCopy =
    genesisFile !== undefined && (await fileIdentity(resolve(genesisFile))) !== (await fileIdentity(genesis))
  try {
    makeFolders(folder)
  } catch (error) {
    throw new MusigError('BAD_INPUT', `cannot make the folder ${folder}: ${reasonOf(error)}`, { cause: error })
  }
  // The token for customers may follow. The other files are public.
  hideFromGit(folder, '*.token')
  await withFileLock(files.manifest, async () => {
    const existing = [...Object.values(files), ...(needsCopy ? [genesis] : [])].find((file) => existsSync(file))
    if (existing !== undefined)
      throw new MusigError('BAD_INPUT', `${existing} already exists; remove it, or give another folder with --out`)
    if (needsCopy) await copyPrivateFile(genesisFile, genesis)
    const addressOf = new Map(signers.map(({ signer, address }) => [toHex(signer.publicKey), address]))
    await writeJson(files.manifest, manifestToJson(manifest))
    await writeJson(
      files.addresses,
      manifest.signers.map(({ publicKey }, index) => ({
        index,
        url: addressOf.get(toHex(publicKey)),
        publicKey: toHex(publicKey),
      })),
    )
  })
  return genesisFile === undefined ? files : { ...files, genesis }
}
