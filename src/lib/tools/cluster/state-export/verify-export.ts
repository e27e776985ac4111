/** Verifies that the content of a state export has the digest that its header states. */
import type { Id } from '../../../base/bytes.js'
import { invariant, MusigError } from '../../../base/errors.js'
import { restoreExportedSnapshot } from '../../../node/execution/genesis-state.js'
import { openExportFile } from '../../../node/execution/state-export-file.js'
import { loadMachine, machineFileName } from '../../../node/execution/state-machine-loader.js'
import type { ExportedState, ExportHeader, ExportTrailer } from '../../../protocol/contract/state-export.js'
import type { StoredEntry } from '../../../protocol/machines/keyed-state-machine.js'
import { displayName, isMachineFile, parseMachineName } from '../../../protocol/machines/state-machine-versions.js'

/** What a complete export contains. */
export interface ExportSummary extends ExportHeader {
  checksum: Id
  /** The number of entries of a keyed state machine; null for a snapshot. */
  entries: number | null
  /** Whether the export contains the file of its state machine. A built-in one has none. */
  hasCode: boolean
  /** False for the snapshot of a custom state machine whose file was not available. */
  isDigestVerified: boolean
  /** Whether the content has the digest, and the header records enough confirmations or a head. */
  isConfirmed: boolean
}

/** Combines what is known about an export once it has been read to its end. */
export function summarizeExport(
  { header, type, code }: ExportedState,
  { checksum, lines }: ExportTrailer,
  isDigestVerified: boolean,
): ExportSummary {
  const { signers = [], needed = 1 } = header.confirmation ?? {}
  const isConfirmed =
    isDigestVerified && (Boolean(header.history?.head) || new Set(signers).size >= Math.max(1, needed))
  return {
    ...header,
    checksum,
    entries: type === 'entries' ? lines : null,
    hasCode: code !== undefined,
    isDigestVerified,
    isConfirmed,
  }
}

/**
 * Reads a whole export and verifies it. Throws `CHECK_FAILED` if its digest is wrong, and
 * `NOT_FOUND`, `BAD_INPUT` or `BAD_ENCODING` if the file is unusable or `machineFile` is not the
 * export's state machine. `onHeader` may reject the export before its content is read.
 */
export async function verifyExportFile(
  file: string,
  machineFile: string | undefined,
  onHeader?: (header: ExportHeader, hasCode: boolean) => void,
  onEntries?: (group: readonly StoredEntry[]) => void,
): Promise<ExportSummary> {
  const code = machineFile === undefined ? undefined : await machineFileName(machineFile)
  let trailer: ExportTrailer | undefined
  const state = await openExportFile(file, {
    onHeader(header, contained) {
      onHeader?.(header, contained !== undefined)
      if (code !== undefined && code !== parseMachineName(header.machine).machine)
        throw new MusigError(
          'BAD_INPUT',
          `${file} holds a state of the state machine ${displayName(header.machine)}, but ${machineFile} is ${code}; ${contained ? 'leave --machine out, because the export contains its own' : 'use the state machine that was exported'}, and upgrade the new cluster afterwards`,
        )
    },
    onTrailer(found) {
      trailer = found
    },
  })
  try {
    if (state.type === 'entries') for await (const group of state.entries) onEntries?.(group)
  } finally {
    await state.close()
  }
  invariant(trailer, 'an export that was read to its end has a trailer')
  return summarizeExport(state, trailer, await verifyDigest(state, machineFile, file))
}

/**
 * Restores a snapshot and compares its digest. Returns false if that needs a `machineFile` and
 * there is none. The reader itself verifies the digest of entries. Throws `CHECK_FAILED`.
 */
export async function verifyDigest(
  state: ExportedState,
  machineFile: string | undefined,
  what: string,
): Promise<boolean> {
  const { machine: name, digest } = state.header
  if (state.type === 'entries') return true
  if (isMachineFile(name) && machineFile === undefined) return false
  const machine = await loadMachine(name, machineFile)
  try {
    restoreExportedSnapshot(machine, state.snapshot.slice(), digest, what)
    return true
  } finally {
    machine.close()
  }
}
