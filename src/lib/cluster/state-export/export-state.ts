/**
 * Implements `state export`: downloads the state of one node into a file, verifies its digest, and
 * asks the signers for their digests.
 */
import { existsSync, statSync } from 'node:fs'
import type { Id } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import type { NodeRef } from '../../node/client/client.js'
import { queryAll, RESPONSE_TIMEOUT_MS } from '../../node/client/query-all-nodes.js'
import { findMachineFile } from '../../node/execution/machine-files.js'
import { writeExportFile } from '../../node/execution/state-export-file.js'
import { machineFileName } from '../../node/execution/state-machine-loader.js'
import { parseMachineName } from '../../state-machines/state-machine-versions.js'
import { activeSigners, type ClusterFolder } from '../cluster-folder.js'
import { type ClusterConnection, type ClusterLocation, withCluster } from '../open-cluster-client.js'
import { type ExportSummary, summarizeExport, verifyDigest } from './verify-export.js'

export interface ExportOptions extends ClusterLocation {
  file: string
  /** Whether an existing file may be replaced. */
  replace: boolean
  from: NodeRef | undefined
  signal: AbortSignal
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
 * Writes the file, or leaves it as it was. Throws `ALREADY_EXISTS`, `CHECK_FAILED` if the node's
 * state does not have the digest that the node states, or the errors of `Client.exportState`.
 */
export async function exportState({ file, replace, from, ...location }: ExportOptions): Promise<ExportResult> {
  checkTarget(file, replace)
  return withCluster(location, async (connection) => {
    const state = await connection.client.exportState({ from })
    const { machine, source } = state.header
    if (source.clusterId !== connection.manifest.clusterId)
      throw new MusigError(
        'CHECK_FAILED',
        `the node that responded belongs to another cluster, with the id ${source.clusterId}; check the addresses with: musig cluster status`,
      )
    const machineFile = await clusterMachineFile(connection.folder, machine)
    const isDigestVerified = await verifyDigest(state, machineFile, 'the node’s export')
    location.signal.throwIfAborted()
    const summary = summarizeExport(state, await writeExportFile(file, state, replace), isDigestVerified)
    return { file, bytes: statSync(file).size, ...summary, signers: await signerStates(connection) }
  })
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
