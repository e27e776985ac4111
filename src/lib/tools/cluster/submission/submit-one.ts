/**
 * Submits one transaction to a cluster: adds a nonce and a signature, sends the transaction to a
 * signer and returns the result. The client handles waiting and failover. `../import/` submits the
 * transactions of a file.
 */

import { randomBytes } from 'node:crypto'
import { type ErrorDetail, MusigError } from '../../../base/errors.js'
import type { LockedKey, Passphrase } from '../../../base/passphrase.js'
import type { SubmitOptions } from '../../../client/client.js'
import { UnknownOutcome } from '../../../client/platform/http-response.js'
import { canFindDeps, type Submission, SubmissionError } from '../../../client/submitting/submit-new.js'
import type { ClientResult } from '../../../client/verifying/verify-results.js'
import { withThresholds } from '../../../inspect/report/format-transaction.js'
import type { DryRunResponse, MachineException } from '../../../protocol/contract/dry-run.js'
import { rejectionIn, rejectionReason } from '../../../protocol/contract/rejection.js'
import { isMachineFile, parseMachineName } from '../../../protocol/machines/state-machine-versions.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import { defaultExpiry } from '../../../protocol/model/retention.js'
import { signTransaction, type Transaction, transactionId } from '../../../protocol/model/transaction.js'
import { nodeEd25519 } from '../../../system/crypto/ed25519.js'
import { clusterClientKey, namedClientKey } from '../client-key.js'
import { type ClusterFolder, clusterFlagSuffix } from '../cluster-folder.js'
import { writeTimeoutMs } from '../default-timeouts.js'
import {
  type ClusterConnection,
  type ClusterLocation,
  type VerifySettings,
  withCluster,
} from '../open-cluster-client.js'
import { isRemoteCluster } from '../remote-cluster.js'
import { findCurrentMachine } from './find-current-machine.js'
import { findException, readDryRun } from './find-exception.js'
import { findMissingKey } from './find-missing-key.js'
import { exampleSubmitCommand } from './suggest-command-for-first-transaction.js'

/** The user-supplied part of a transaction: dependency keys and payload. */
type TransactionInput = Pick<Transaction, 'deps' | 'payload'>

/** Like `TransactionInput`, but a signer may have to find the keys. */
export type OpenInput = Pick<Submission, 'payload'> & { deps: string[] | 'auto' }

/** A rejection has `definite`, which is false if a signer may hold the transaction (CLIENT-9). */
export type SubmitResult = ClientResult & { definite?: boolean; detail?: ErrorDetail }

/** The keys that were found for a transaction, and how many transactions were submitted. */
interface Found {
  deps?: string[]
  attempts?: number
}

/** How transactions are submitted. */
export interface SubmitSettings extends ClusterLocation, VerifySettings {
  /** The index of the signer to submit to, or `any`. */
  to?: number | 'any' | undefined
  /** The name of the client key. If omitted, the cluster's default client key signs. */
  as?: string | undefined
  wait: 'executed' | 'none'
  /** Default: `writeTimeoutMs`. */
  timeoutMs: number | undefined
  /** Asks for the passphrase of an encrypted key. */
  getPassphrase: (key: LockedKey) => Promise<Passphrase>
  /** Aborts the wait for the result. */
  signal?: AbortSignal | undefined
}

const NONCE_BYTES = 16

/**
 * Submits one transaction. A rejection is returned as a result, not thrown. `machine` names the
 * state machine and version that the operation needs. Throws `BAD_INPUT` if the cluster runs
 * another state machine, `TIMED_OUT` or `NO_QUORUM` with the id to look up later, and the client's
 * other errors.
 */
export function submitOne(
  settings: SubmitSettings,
  content: OpenInput,
  machine?: string,
): Promise<SubmitResult & Found & { exception?: MachineException }> {
  return withCluster(settings, async (connection) => {
    const { manifest, folder } = connection
    const mismatch = machine === undefined ? undefined : findMismatch(machine, manifest.machine, folder)
    if (mismatch && !isMachineFile(await findCurrentMachine(connection))) throw mismatch
    const { transaction, ...result } = withThresholds(await submitContent(connection, settings, content), manifest)
    if (isAccepted(result) || isRemoteCluster(folder.read())) return result
    const exception = await findException(connection.client, transaction, result)
    return { ...result, ...(exception && { exception }) }
  })
}

async function submitContent(
  connection: ClusterConnection,
  settings: SubmitSettings,
  content: OpenInput,
): Promise<SubmitResult & Found & { transaction: Transaction }> {
  const submission = await submissionOf(connection, settings, content)
  if ('nonce' in submission) {
    const result =
      (await rejectMissingKey(connection, submission)) ?? (await submitSigned(connection, submission, settings))
    return { ...result, transaction: submission }
  }
  const { to, wait, timeoutMs = writeTimeoutMs(connection.manifest) } = settings
  try {
    const result = await connection.client.submitNew(submission, { to, wait, timeoutMs })
    return { ...result, deps: result.transaction.deps }
  } catch (error) {
    if (!(error instanceof SubmissionError)) throw error
    return { ...rejectionOrThrow(connection, error.transaction, error), transaction: error.transaction }
  }
}

async function rejectMissingKey(
  connection: ClusterConnection,
  transaction: Transaction,
): Promise<SubmitResult | undefined> {
  const { manifest } = connection
  const reason = findMissingKey(manifest.machine, transaction)
  if (reason === undefined || isMachineFile(await findCurrentMachine(connection))) return undefined
  return { ...rejectedResult(transactionId(manifest.clusterId, transaction), reason, true), definite: true }
}

/**
 * Returns the signed transaction, or what the client needs to find its keys. Where there are no
 * keys to find, `auto` is the name of a key.
 */
async function submissionOf(
  connection: ClusterConnection,
  settings: SubmitSettings,
  { deps, payload }: OpenInput,
): Promise<Transaction | Submission> {
  const { secretKey } = await openSigningKey(connection, settings)
  if (deps === 'auto' && canFindDeps(await findCurrentMachine(connection), payload))
    return { deps, depsIfNone: [deps], payload, secretKey }
  return signNew(connection, secretKey, { deps: deps === 'auto' ? [deps] : deps, payload })
}

/** Asks one signer what a transaction would do. */
export function dryRunOne(settings: SubmitSettings, content: OpenInput): Promise<DryRunResponse & Found> {
  const { to, timeoutMs } = settings
  return withCluster(settings, async (connection) => {
    const { client } = connection
    const submission = await submissionOf(connection, settings, content)
    const transaction =
      'nonce' in submission ? submission : await client.prepare(submission, { timeoutMs, check: false })
    const trial = await readDryRun(client, transaction, { from: to === 'any' ? undefined : to, timeoutMs })
    return content.deps === 'auto' ? { ...trial, deps: transaction.deps } : trial
  })
}

/** Asks one signer what a payload would do if an account sent it. No key is opened, and nothing is signed. */
export function dryRunAsAccount(
  settings: SubmitSettings,
  account: string,
  payload: Uint8Array,
): Promise<DryRunResponse> {
  const { to, timeoutMs } = settings
  const options = { account, from: to === 'any' ? undefined : to, timeoutMs }
  return withCluster(settings, ({ client, manifest }) =>
    readDryRun(client, draftNew(manifest, { deps: [], payload }), options),
  )
}

/**
 * Returns an error if the operation belongs to another state machine than the cluster's, or to a
 * later version of it.
 */
function findMismatch(wanted: string, runs: string, folder: ClusterFolder): MusigError | undefined {
  const [required, actual] = [parseMachineName(wanted), parseMachineName(runs)]
  if (required.machine !== actual.machine)
    return new MusigError(
      'BAD_INPUT',
      `this cluster runs the ${actual.machine} machine, and this is an operation of the ${required.machine} machine; begin with: ${exampleSubmitCommand(folder)}`,
    )
  if (required.version > actual.version)
    return new MusigError(
      'BAD_INPUT',
      `this cluster was created with an earlier version of the ${actual.machine} machine, which does not know this operation; create a new cluster to use it`,
    )
  return undefined
}

/** Whether a transaction succeeded or may still do so. */
export function isAccepted({ status, receipt }: Pick<ClientResult, 'status' | 'receipt'>): boolean {
  return status !== 'rejected' && receipt?.ok !== false
}

/** Builds a transaction with a random nonce and the default expiry, and signs it. */
function signNew({ manifest }: ClusterConnection, secretKey: Uint8Array, input: TransactionInput): Transaction {
  return signTransaction(nodeEd25519, manifest.clusterId, secretKey, draftNew(manifest, input))
}

/** Like `signNew`, but without a sender. */
export function draftNew(manifest: Manifest, { deps, payload }: TransactionInput): Transaction {
  return {
    deps,
    payload,
    client: null,
    nonce: Uint8Array.from(randomBytes(NONCE_BYTES)),
    expiry: defaultExpiry(manifest, Math.floor(Date.now() / 1000)),
    signature: null,
  }
}

export function openSigningKey({ folder }: ClusterConnection, { home, as, getPassphrase }: SubmitSettings) {
  return as === undefined ? clusterClientKey(folder) : namedClientKey(home, as, getPassphrase)
}

/**
 * Submits a signed transaction. A rejection is returned as a result, not thrown. Throws the
 * client's errors, with the command that looks up the outcome.
 */
export async function submitSigned(
  connection: ClusterConnection,
  transaction: Transaction,
  { to, wait, timeoutMs, again }: Pick<SubmitSettings, 'to' | 'wait' | 'timeoutMs'> & Pick<SubmitOptions, 'again'>,
): Promise<SubmitResult & { via?: number }> {
  const options = { to, wait, timeoutMs: timeoutMs ?? writeTimeoutMs(connection.manifest), again }
  try {
    return await connection.client.submit(transaction, options)
  } catch (error) {
    if (!(error instanceof MusigError)) throw error
    return rejectionOrThrow(connection, transaction, error)
  }
}

function rejectionOrThrow(
  { client, manifest, folder }: ClusterConnection,
  transaction: Transaction,
  error: MusigError,
): SubmitResult {
  const txId = transactionId(manifest.clusterId, transaction)
  if (error.code !== 'REJECTED') throw withLookupHint(error, txId, folder)
  const { definite, detail } = error
  const result = rejectedResult(txId, rejectionReason(error), client.verifies && definite)
  return { ...result, definite, ...(detail && { detail }) }
}

/**
 * If the transaction may have been executed, adds the command that looks up its outcome to the
 * error. Replaces the similar hint from a signer or the client, which do not know the cluster's
 * name and folder. It gives the whole id, because the role `user` cannot look up a shorter one.
 */
export function withLookupHint(error: MusigError, txId: string, { name }: { name: string }): MusigError {
  if (error.definite || rejectionIn(error)?.kind === 'pruned') return error
  const what = UnknownOutcome.withoutAdvice(error)
  return new MusigError(error.code, `${what}; ask again with: musig tx show ${txId}${clusterFlagSuffix(name)}`, {
    cause: error,
    isMaybe: true,
  })
}

export function rejectedResult(txId: string, reason: string, verified: boolean): ClientResult {
  return {
    txId,
    batchId: null,
    position: {},
    index: null,
    status: 'rejected',
    path: null,
    ballot: null,
    score: null,
    votes: null,
    receipt: null,
    latencyMs: null,
    phases: {},
    reason,
    verified,
  }
}
