/**
 * Applies one approved step of a reconfiguration: builds its transaction, submits it, and waits
 * until most signers confirm the new epoch. If an automatic garbage-collection epoch comes first,
 * the approvals still count, and the transaction is built again for the new epoch.
 */
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Crypto } from '../../../base/bls/backend.js'
import { type Id, toHex } from '../../../base/bytes.js'
import { invariant, MusigError } from '../../../base/errors.js'
import { explainUnknownOutcome } from '../../../client/submitting/unknown-outcome.js'
import type { Approvals } from '../../../node/keys/manifest-approvals.js'
import type { TransactionResult } from '../../../protocol/contract/transactions.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import { makeReconfigurationTransaction, renewedManifest } from '../../../protocol/model/reconfiguration.js'
import { type Transaction, transactionId } from '../../../protocol/model/transaction.js'
import { pollManifest } from '../find-current-manifest.js'
import { withLookupHint } from '../submission/submit-one.js'
import type { ClusterAccess } from './probe-signers.js'
import { nextManifestOf, type ProposedStep } from './proposal-file.js'

/** The timeout of one step. It is long because every earlier batch must be decided first. */
const STEP_TIMEOUT_MS = 60_000
/** The pause before a step is submitted again because the signers were busy. */
const BUSY_RETRY_MS = 200
/** How many times to poll, after a failure, whether another reconfiguration has come first. */
const MAX_POLLS = 5
/** How many garbage-collection epochs in a row may come first before the step fails. */
const MAX_ATTEMPTS = 10
/** The pause before the signers are asked again whether they have made a step. */
const CONFIRMATION_POLL_MS = 50
const NONCE_BYTES = 16

/** What `applyStep` needs to reach the signers. */
export interface StepContext extends ClusterAccess {
  signal: AbortSignal
  crypto: Crypto
  /** The cluster's name, if the cluster is registered locally. */
  cluster: string | undefined
}

/** An applied step. */
export interface AppliedStep {
  /** The step's transaction; null if it is unknown which transaction applied the step. */
  txId: Id | null
  /** The manifest after the step. */
  manifest: Manifest
}

/**
 * Returns `earlier` as it is in the epoch of `current`, or undefined if anything other than
 * garbage-collection epochs under retention lies between the two.
 */
export function renewedTo(earlier: Manifest, current: Manifest): Manifest | undefined {
  const mayBeRenewed = earlier.retentionSeconds !== undefined && current.epoch > earlier.epoch
  const renewed = mayBeRenewed ? renewedManifest(earlier, current.epoch) : earlier
  return renewed.manifestId === current.manifestId ? renewed : undefined
}

/** Returns the step as it starts from the current manifest, if its approvals count there. */
export function rebaseStep(proposed: ProposedStep, current: Manifest): ProposedStep | undefined {
  if (proposed.manifest.manifestId === current.manifestId) return proposed
  const manifest = proposed.step.type !== 'renew' ? renewedTo(proposed.manifest, current) : undefined
  return manifest && { step: proposed.step, manifest }
}

/**
 * Applies a step, submitting it to the signer with the client's index `to` if there is one. Throws
 * `BAD_INPUT` if the step fails, `TIMED_OUT` if it is not confirmed, and the client's errors.
 */
export async function applyStep(
  context: StepContext,
  first: ProposedStep,
  approvals: Approvals,
  to: number | undefined,
): Promise<AppliedStep> {
  let proposed = first
  for (let attempt = 1; ; attempt++) {
    const { manifest, step } = proposed
    const next = nextManifestOf(proposed)
    const nonce = Uint8Array.from(randomBytes(NONCE_BYTES))
    const transaction = makeReconfigurationTransaction(context.crypto, manifest, step, approvals, nonce, 2)
    invariant(transaction, 'valid approvals can be aggregated')
    try {
      const { txId, receipt } = await submit(context, transaction, manifest, to)
      // Another reconfiguration may have been ordered first, or the step was ordered too late.
      if (!receipt?.ok) throw notApplied(receipt && 'reason' in receipt ? receipt.reason : 'no receipt')
      await awaitConfirmation(context, manifest, next)
      return { txId, manifest: next }
    } catch (error) {
      const later = error instanceof MusigError ? await laterManifest(context, manifest, next) : undefined
      const applied = later && renewedTo(next, later)
      if (applied) return { txId: null, manifest: applied }
      const rebased = later && rebaseStep(proposed, later)
      if (!rebased || attempt === MAX_ATTEMPTS) throw error
      proposed = rebased
    }
  }
}

function notApplied(reason: string): MusigError {
  return new MusigError('BAD_INPUT', `the reconfiguration was not applied: ${reason}`)
}

/** Returns the manifest that most of the signers that stay after a step report. */
async function manifestOfRemaining(
  { client, endpoints }: StepContext,
  before: Manifest,
  next: Manifest,
): Promise<Manifest | undefined> {
  const keys = new Set(next.signers.map(({ publicKey }) => toHex(publicKey)))
  const remaining = endpoints.flatMap(({ publicKey }, index) =>
    publicKey === undefined || keys.has(publicKey) ? [index] : [],
  )
  return (await pollManifest(client, remaining, before, { endpoints, approved: next })).manifest
}

/**
 * Waits until most signers have made a step, because its receipt is the word of one signer. Throws
 * `BAD_INPUT` if they have made a garbage-collection epoch instead, and `TIMED_OUT` (not definite).
 */
async function awaitConfirmation(context: StepContext, before: Manifest, next: Manifest): Promise<void> {
  const { epoch } = next
  const deadline = performance.now() + STEP_TIMEOUT_MS
  while (!context.signal.aborted && performance.now() < deadline) {
    const manifest = await manifestOfRemaining(context, before, next)
    if (manifest && manifest.epoch >= epoch) {
      if (renewedTo(next, manifest)) return
      if (renewedTo(before, manifest)) throw notApplied('a garbage-collection epoch began first')
      // Another operator may have made the next step already.
      if (manifest.epoch > epoch) return
    }
    await sleep(CONFIRMATION_POLL_MS)
  }
  throw new MusigError(
    'TIMED_OUT',
    `one signer reported the reconfiguration as applied, but most signers have not confirmed epoch ${epoch}; check with musig cluster status, then repeat this command`,
    { isMaybe: true },
  )
}

/** Polls briefly, and returns the signers' manifest if the step's epoch has ended. */
async function laterManifest(context: StepContext, before: Manifest, next: Manifest): Promise<Manifest | undefined> {
  for (let polls = 0; polls < MAX_POLLS && !context.signal.aborted; polls++) {
    if (polls > 0) await sleep(BUSY_RETRY_MS)
    const manifest = await manifestOfRemaining(context, before, next)
    if (manifest && manifest.epoch > before.epoch) return manifest
  }
  return undefined
}

/**
 * Submits a step, and retries while the signers are busy. Just after an epoch starts, some signers
 * have not reached it yet.
 */
async function submit(
  { client, cluster }: StepContext,
  transaction: Transaction,
  { clusterId }: Manifest,
  to: number | undefined,
): Promise<TransactionResult> {
  const deadline = performance.now() + STEP_TIMEOUT_MS
  const txId = transactionId(clusterId, transaction)
  let mayBeHeld = false
  for (;;) {
    try {
      return await client.submit(transaction, { to, timeoutMs: Math.max(1, deadline - performance.now()) })
    } catch (last) {
      if (!(last instanceof MusigError)) throw last
      mayBeHeld ||= !last.definite
      const error = mayBeHeld ? explainUnknownOutcome(last, txId) : last
      if (error.code !== 'BUSY' || performance.now() > deadline)
        throw cluster === undefined ? error : withLookupHint(error, txId, { name: cluster })
    }
    await sleep(BUSY_RETRY_MS)
  }
}
