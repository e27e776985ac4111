/**
 * Verifies the genesis state of a cluster, and chooses the values that its operators see. One of
 * them has written these values, and could otherwise add an administrator whom nobody notices.
 */
import { existsSync } from 'node:fs'
import { issuerKey } from '../../../app/machine/keys.js'
import { MusigError } from '../../../base/errors.js'
import { GENESIS_FILE, genesisFileOf, requireGenesisState } from '../../../node/execution/genesis-state.js'
import { GRANTS_PREFIX } from '../../../protocol/machines/grants.js'
import type { StoredEntry } from '../../../protocol/machines/keyed-state-machine.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import { verifyExportFile } from '../state-export/verify-export.js'
import type { ClusterFiles } from './cluster-archive.js'

const MAX_SHOWN_VALUES = 50
const MAX_SHOWN_LENGTH = 500

/** What a review shows of a genesis state. */
export interface InitialValuesReview {
  /** The number of values; null for the snapshot of a state machine that keeps its own state. */
  count: number | null
  /** Issuers and grants come first. `value` is JSON text, which ends early if `isCut` is set. */
  shown: { key: string; value: string; isCut: boolean }[]
}

export interface GenesisState {
  file: string
  initialValues: InitialValuesReview
}

/**
 * Returns the manifest's genesis state, after verifying it. The file is optional for signers that
 * join later, because they can start from a snapshot.
 */
export async function findGenesisState(
  manifest: Manifest,
  options: Pick<ClusterFiles, 'manifest' | 'genesis'>,
  isOptional: boolean,
): Promise<GenesisState | undefined> {
  const file = genesisFileOf(manifest, options.manifest, options.genesis)
  if (!manifest.genesisState) return undefined
  if (options.genesis === undefined && !existsSync(file)) {
    if (isOptional) return undefined
    throw new MusigError(
      'NOT_FOUND',
      `“${manifest.name}” starts from a genesis state, but ${file} does not exist; give the export with --genesis FILE`,
    )
  }
  // Each kind has its own list, so that many rows or grants cannot push an issuer out of sight.
  const kinds = [issuerKey(''), GRANTS_PREFIX, ''].map((prefix) => ({ prefix, entries: [] as StoredEntry[] }))
  const summary = await verifyExportFile(file, undefined, undefined, (group) => {
    for (const entry of group) {
      const kind = kinds.find(({ prefix }) => entry[0].startsWith(prefix))
      if (kind && kind.entries.length < MAX_SHOWN_VALUES) kind.entries.push(entry)
    }
  })
  requireGenesisState(manifest, summary, file)
  const shown = kinds
    .flatMap(({ entries }) => entries)
    .map(([key, value]) => ({ key, value: value.slice(0, MAX_SHOWN_LENGTH), isCut: value.length > MAX_SHOWN_LENGTH }))
  return { file, initialValues: { count: summary.entries, shown } }
}

/** Returns the lines of the review, which say what they leave out. */
export function initialValueLines({ genesisState }: Manifest, review: InitialValuesReview | undefined): string[] {
  if (!genesisState) return []
  if (!review) return [`The initial values are not shown, because they are in the separate file ${GENESIS_FILE}.`]
  const { count, shown } = review
  if (count === null) return [`The initial state is the snapshot in ${GENESIS_FILE}, which cannot be shown.`]
  const cut = shown.filter(({ isCut }) => isCut).length
  const gaps = [
    ...(count > shown.length ? [`leaves out ${count - shown.length} of them`] : []),
    ...(cut > 0 ? [`shortens ${cut}`] : []),
  ]
  return [
    `Initial values (${count}):`,
    ...shown.map(({ key, value, isCut }) => `  ${JSON.stringify(key)}: ${value}${isCut ? '…' : ''}`),
    ...(gaps.length > 0
      ? [`This list ${gaps.join(' and ')}. Read them all in ${GENESIS_FILE}, as with: tar -xOf ARCHIVE ${GENESIS_FILE}`]
      : []),
  ]
}
