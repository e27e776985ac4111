/**
 * Implements `state export`: downloads the state of one node into a file, verifies its digest, and
 * has the signers confirm it.
 */
import { existsSync, statSync } from 'node:fs'
import type { Id } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import type { NodeRef } from '../../../client/client.js'
import { queryAll, RESPONSE_TIMEOUT_MS } from '../../../client/query-all-nodes.js'
import { findMachineFile } from '../../../node/execution/machine-files.js'
import { codeForExport, writeExportFile } from '../../../node/execution/state-export-file.js'
import { machineFileName } from '../../../node/execution/state-machine-loader.js'
import type { ExportedCode, ExportedState } from '../../../protocol/contract/state-export.js'
import { isMachineFile, parseMachineName } from '../../../protocol/machines/state-machine-versions.js'
import { systemCode } from '../../../system/private-files.js'
import { activeSigners, type ClusterFolder } from '../cluster-folder.js'
import { pollCluster } from '../find-current-manifest.js'
import { withExportMark } from '../import/inherited-records.js'
import { tracerFor } from '../import/uncertain-rows.js'
import { type ClusterConnection, type ClusterLocation, withCluster } from '../open-cluster-client.js'
import { settingsOf } from './cluster-settings.js'
import { ExportWitnesses, type Testimony } from './export-witnesses.js'
import { type ExportSummary, summarizeExport, verifyDigest } from './verify-export.js'

/** How often and how long new exports are requested while the signers cannot judge them. */
const RETRIES = { attempts: 30, ms: 20_000 }

export interface ExportOptions extends ClusterLocation {
  file: string
  /** Whether an existing file may be replaced. */
  replace: boolean
  from: NodeRef | undefined
  signal: AbortSignal
  /** False to write even an export that is not confirmed. */
  verify: boolean
  /** Called with the reason why the export of a node was discarded for that of another. */
  warn: (line: string) => void
}

/** What a signer reported right after an export. The fields are null if it did not respond. */
export interface SignerState {
  signer: number
  batches: number | null
  digest: Id | null
}

/** A written export, and the states of the signers. */
export interface ExportResult extends ExportSummary {
  file: string
  bytes: number
  signers: SignerState[]
}

/**
 * Writes the file, or leaves it as it was. Without `from`, tries one signer after another. Throws
 * `ALREADY_EXISTS`, `CHECK_FAILED` if the export is false or unconfirmed, or the errors of
 * `Client.exportState`.
 */
export async function exportState(options: ExportOptions): Promise<ExportResult> {
  const { file, replace } = options
  checkTarget(file, replace)
  return withCluster(options, async ({ manifest: stored, ...opened }) => {
    const { manifest = stored } = await pollCluster(opened.client, opened.folder.read(), stored)
    const connection = { ...opened, manifest }
    const summary = await withExportMark(opened.folder, manifest, tracerFor(connection), () =>
      exportFromAny(connection, options),
    )
    return { file, bytes: statSync(file).size, ...summary, signers: await signerStates(connection) }
  })
}

async function exportFromAny(connection: ClusterConnection, options: ExportOptions): Promise<ExportSummary> {
  const { client, folder, manifest } = connection
  const witnesses = new ExportWitnesses(client, manifest)
  const { needed } = witnesses
  const responding = await witnesses.prepare(activeSigners(folder.read()))
  const sources = options.from === undefined && responding.length > 0 ? [...responding] : [options.from]
  const canConfirm = responding.length >= needed
  const deadline = performance.now() + RETRIES.ms
  const failures: MusigError[] = []
  for (let attempt = 1; sources.length > 0; attempt++) {
    const from = sources.shift()
    const download = new AbortController()
    try {
      const state = await client.exportState({ from, signal: download.signal, withCode: true })
      const testimony = await witnesses.examine(state)
      const isConfirmed = testimony.confirming.length >= needed
      if (!isConfirmed && options.verify && testimony.contradicting.length > 0) throw contradiction(testimony, needed)
      // One of the first `needed` sources is honest, however long the others take.
      const hasTime = attempt < needed || (attempt < RETRIES.attempts && performance.now() < deadline)
      if (isConfirmed || !options.verify) return await save(state, testimony, needed, connection, options)
      if (canConfirm && hasTime) sources.push(from)
      else failures.push(lackOfWitnesses(testimony, needed, responding.length))
    } catch (error) {
      if (!(error instanceof MusigError) || options.signal.aborted) throw error
      // Another node does not help if the file cannot be written.
      if (error.code === 'BAD_INPUT' && systemCode(error.cause) !== undefined) throw error
      failures.push(error)
      if (sources.length > 0 && error.code !== 'BAD_INPUT')
        options.warn(`no export from signer ${from}: ${error.message}`)
    } finally {
      download.abort()
    }
  }
  throw failures.find(({ code }) => code === 'CHECK_FAILED') ?? failures[0]
}

function contradiction({ confirming, contradicting }: Testimony, needed: number): MusigError {
  return new MusigError(
    'CHECK_FAILED',
    `the node’s export is contradicted by ${contradicting.length === 1 ? 'signer' : 'signers'} ${contradicting.join(', ')}, and has ${confirming.length} of the ${needed} confirmations that it needs; export from another node, or trust one with --from and --no-verify`,
  )
}

function lackOfWitnesses({ confirming }: Testimony, needed: number, responding: number): MusigError {
  const cause =
    responding < needed
      ? `only ${responding} of the signers responded`
      : 'the others could not compare it with their states'
  return new MusigError(
    'CHECK_FAILED',
    `the export has ${confirming.length} of the ${needed} confirmations that it needs, because ${cause}, so nothing was written; see why with musig cluster status, or write it as unconfirmed with --no-verify`,
  )
}

async function save(
  state: ExportedState,
  { confirming: signers, isCurrent }: Testimony,
  needed: number,
  connection: ClusterConnection,
  { file, replace, verify, signal }: ExportOptions,
): Promise<ExportSummary> {
  const { folder, manifest } = connection
  const { machine, digest, source } = state.header
  if (source.clusterId !== manifest.clusterId)
    throw new MusigError(
      'CHECK_FAILED',
      `the node that responded belongs to another cluster, with the id ${source.clusterId}; check the addresses with: musig cluster status`,
    )
  // Only the cluster's own copy is run. A node could name any state machine, and send its code.
  const machineFile = await clusterMachineFile(folder, machine)
  const isDigestVerified = await verifyDigest(state, machineFile, 'the node’s export')
  // The signers confirm only the digest, so the node could have sent any content with it.
  if (!isDigestVerified && verify)
    throw new MusigError(
      'CHECK_FAILED',
      'only the state machine can compare its snapshot with the confirmed digest, and its file is not here, so nothing was written; export to a new file with --no-verify, and check that with: musig verify state FILE --machine MACHINE',
    )
  const code =
    (await codeForExport(machine, machineFile)) ?? state.code ?? (await fetchCode(connection, machine, signal))
  signal.throwIfAborted()
  const header = {
    machine,
    digest,
    source: {
      ...source,
      cluster: manifest.name,
      isCurrent: source.isCurrent && (isCurrent || signers.length < needed),
    },
    settings: settingsOf(manifest),
    confirmation: { signers, needed },
  }
  const recorded = { ...state, header, code }
  return summarizeExport(recorded, await writeExportFile(file, recorded, replace), isDigestVerified)
}

/** Asks the signers for the code that the exporting node has not sent, because it is Byzantine or of the previous release. */
async function fetchCode(
  { client, folder }: ClusterConnection,
  machine: string,
  signal: AbortSignal,
): Promise<ExportedCode | undefined> {
  if (!isMachineFile(machine)) return undefined
  for (const { index: from } of activeSigners(folder.read())) {
    const download = new AbortController()
    try {
      const { header, code } = await client.exportState({
        from,
        signal: AbortSignal.any([signal, download.signal]),
        withCode: true,
      })
      if (code && header.machine === machine) return code
    } catch (error) {
      if (!(error instanceof MusigError) || signal.aborted) throw error
    } finally {
      download.abort()
    }
  }
  return undefined
}

function checkTarget(file: string, replace: boolean): void {
  const existing = existsSync(file) ? statSync(file) : undefined
  if (file === '-' || (existing && !existing.isFile()))
    throw new MusigError('BAD_INPUT', `${file} is not a regular file; give a file name, such as state.jsonl`)
  if (existing && !replace)
    throw new MusigError('ALREADY_EXISTS', `${file} exists already; give another file, or replace it with --force`)
}

/** Returns the cluster's copy of a custom state machine, if it has one. */
async function clusterMachineFile(folder: ClusterFolder, name: string): Promise<string | undefined> {
  const file = folder.machineFile()
  const isGenesis = file !== undefined && (await machineFileName(file)) === parseMachineName(name).machine
  return isGenesis ? file : findMachineFile(folder.path, name)
}

async function signerStates({ client, folder }: ClusterConnection): Promise<SignerState[]> {
  const signers = activeSigners(folder.read()).map(({ index }) => index)
  const statuses = await queryAll(signers, (from) => client.incrementalStatus({ from, timeoutMs: RESPONSE_TIMEOUT_MS }))
  return signers.map((signer, i) => {
    const { executed, machineDigest }: { executed?: unknown; machineDigest?: unknown } = statuses[i] ?? {}
    return {
      signer,
      batches: typeof executed === 'number' ? executed : null,
      digest: typeof machineDigest === 'string' ? machineDigest : null,
    }
  })
}
