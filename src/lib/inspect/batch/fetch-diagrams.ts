/**
 * Fetches the data for batch diagrams from the nodes of a running cluster, through an interface
 * that the cluster's client implements.
 */

import { fromJson } from '../../base/codec.js'
import type { BatchDescription, DirectPredecessor } from '../../protocol/diagnostics/batch-description.js'
import { phase3MsOf } from '../../protocol/diagnostics/batch-timeline.js'
import { certificateCodec } from '../../protocol/model/certificate.js'
import { isFence, isReconfiguration } from '../../protocol/model/dependency-keys.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { type ArrivalTimes, NO_REPORTS } from '../arrivals/arrival-times.js'
import { waitSentence } from '../concurrency/wait-sentence.js'
import { type SignerKey, signerKeysOf } from '../drawing/signer-keys.js'
import { type Numbering, numbersIn } from '../drawing/signer-numbers.js'
import type { FaultsData } from '../faults/merge-fault-reports.js'
import { predecessorSentences, sentencesAbout } from '../order/order-explanations.js'
import type { TransactionData } from '../report/format-transaction.js'
import {
  type Explanation,
  type ExplanationFacts,
  explainPosition,
  type ReportedHalt,
  type SignerProgress,
} from '../report/transaction-explanation.js'
import { buildTimeline, type TimelineReport } from '../timeline/build-timeline.js'
import {
  type BatchSignature,
  batchSignatures,
  type VerificationContext,
  withBadVoters,
} from '../verification/verify-batch-signatures.js'
import { type DescribedBatch, orderDataOf, treeDataOf } from './build-diagram-data.js'
import type { AskedBatch, OrderData, SignerFindings, TimelineData, TreeData } from './diagram-data.js'
import { clusterFindings, suspicionsAbout } from './verdict.js'

/** The timeout for the root signer's response, after which another signer's data is used. */
const ROOT_TIMEOUT_MS = 2_000

/** The node to query: a signer by index, or a peer. Undefined means any signer. */
interface From {
  readonly from?: number | { peer: number } | undefined
}

/** The fields that this file uses from a node's response about a batch. */
interface BatchResponse {
  readonly epoch: number
  readonly initiator: number
  readonly keys: readonly string[]
  readonly bytes: string
  readonly ownVote: { readonly signature: string } | null
  readonly promised: number
  readonly accepted: unknown
  readonly endorsedIn?: number
  readonly acceptedIn?: number
  readonly waitingFor: ExplanationFacts['waitingFor']
  readonly transactions: readonly { readonly txId: string; readonly transaction: unknown }[]
}

/** The fields that this file uses from a node's response about a batch and its neighbours. */
interface BatchGroup {
  readonly batches: readonly (DescribedBatch & { readonly epoch: number })[]
  readonly directPredecessors?: readonly DirectPredecessor[]
}

/** A batch as a node describes it. Signer indexes refer to the manifest of the batch's epoch. */
export type BatchInEpoch = BatchDescription & { readonly epoch: number }

/**
 * The interface for querying nodes. `everyone` queries all signers of a manifest in parallel. Its
 * result is null for a signer that does not respond, and undefined for a signer that does not have
 * the batch.
 */
export interface BatchSource extends Numbering {
  /** The cluster's faults, if they were collected. */
  readonly faults?: FaultsData | undefined
  readonly client: {
    group(id: string, from: From): Promise<BatchGroup>
    certificate(id: string, from: From): Promise<{ certificate: unknown }>
    batch(id: string, from: From & { timeoutMs?: number }): Promise<BatchResponse>
    briefStatus(from: From & { timeoutMs?: number }): Promise<{ machine?: Partial<ReportedHalt> }>
    show(id: string, from: From & { timeoutMs?: number }): Promise<unknown>
    timeline(id: string, from: From & { timeoutMs?: number }): Promise<TimelineReport>
  }
  everyone<T>(
    manifest: Manifest,
    query: (from: From & { timeoutMs: number }) => Promise<T>,
  ): Promise<(T | null | undefined)[]>
}

/** The data of all diagrams of one batch. */
export interface BatchDiagrams {
  readonly tree: TreeData
  readonly order: OrderData
  readonly signatures: readonly BatchSignature[]
  readonly timeline: TimelineData
}

/** Returns the numbers of a batch's signers, and what is held against the cluster's signers. */
export function signerFindings(
  source: BatchSource,
  { batchId, epoch }: Pick<BatchInEpoch, 'batchId' | 'epoch'>,
): SignerFindings {
  const numbers = numbersIn(source, epoch)
  return { numbers, ...(source.faults && clusterFindings(source.faults, batchId)) }
}

/**
 * Returns the indexes of the signers whose share was reported as invalid, each with the phase. The
 * root signer's description tells of an invalid share for only a few seconds, so the nodes'
 * suspicions, which last, count too.
 */
function invalidShares(source: BatchSource, batch: BatchInEpoch): { signer: number; phase: string }[] {
  const numbers = numbersIn(source, batch.epoch)
  const suspected = (source.faults ? suspicionsAbout(source.faults, batch.batchId) : []).flatMap(({ signer, code }) => {
    const phase = ['vote', 'endorse', 'accept'].find((one) => code === `invalid-${one}-share`)
    return phase === undefined || !numbers.includes(signer) ? [] : [{ signer: numbers.indexOf(signer), phase }]
  })
  const described = batch.tree.nodes
    .filter(({ signer, state }) => state === 'invalid' && !suspected.some((one) => one.signer === signer))
    .map(({ signer }) => ({ signer, phase: 'vote' }))
  return [...suspected, ...described]
}

/** Returns the keys of the signers with these indexes, for a view that names them for a bad share. */
function withBadShareKeys(
  { manifestOf, numberOf }: BatchSource,
  { epoch }: BatchInEpoch,
  indexes: readonly number[],
): { badShareKeys?: SignerKey[] } {
  if (indexes.length === 0) return {}
  const manifest = manifestOf(epoch)
  const numbers = indexes.map((index) => numberOf(manifest, index))
  return { badShareKeys: signerKeysOf([manifest], numberOf).filter(({ signer }) => numbers.includes(signer)) }
}

/** Returns the tree of a batch, in which every reported invalid share is marked. */
export function treeWithFaults(source: BatchSource, batch: BatchInEpoch, timeline: TimelineData): TreeData {
  const tree = treeDataOf(batch, source.manifestOf(batch.epoch), timeline)
  const invalid = invalidShares(source, batch).map(({ signer }) => signer)
  return {
    ...tree,
    ...withBadShareKeys(source, batch, invalid),
    nodes: tree.nodes.map((node) => (invalid.includes(node.signer) ? { ...node, state: 'invalid' } : node)),
  }
}

/** Fetches the timeline of a batch from all signers. */
export async function fetchTimeline(
  { manifestOf, client, everyone }: BatchSource,
  { batchId, epoch, initiator, batchBytes }: Pick<BatchInEpoch, 'batchId' | 'epoch' | 'initiator' | 'batchBytes'>,
): Promise<TimelineData> {
  const manifest = manifestOf(epoch)
  const reports = await everyone(manifest, (from) => client.timeline(batchId, from))
  return buildTimeline(manifest, batchId, initiator, reports, batchBytes)
}

/**
 * Fetches a batch and the batches that conflict with it, and derives their order. The duration of
 * phase 3 comes from each batch's root signer, unless `from` selects a single node. Throws
 * `NOT_FOUND` if the batch is unknown.
 */
export async function fetchOrder(
  { manifestOf, numberOf, client }: BatchSource,
  id: string,
  from: From['from'],
  requested?: OrderData['asked'],
): Promise<OrderData> {
  const { batches, directPredecessors } = await client.group(id, { from })
  const manifest = manifestOf(batches[0]?.epoch)
  if (from !== undefined) return { ...orderDataOf(batches, manifest), asked: requested, directPredecessors }
  const timed = await Promise.all(
    batches.map(async (batch) => {
      if (batch.path !== 'slow') return batch
      // If the root signer does not respond, keep the duration that the queried signer reported.
      const response = await client
        .timeline(batch.batchId, { from: numberOf(manifest, batch.initiator), timeoutMs: ROOT_TIMEOUT_MS })
        .catch(() => undefined)
      const phase3Ms = phase3MsOf(response?.moments)
      return phase3Ms === null ? batch : { ...batch, phase3Ms }
    }),
  )
  return { ...orderDataOf(timed, manifest), asked: requested, directPredecessors }
}

/**
 * Fetches and verifies the signatures of a batch. If the aggregate of the votes is invalid,
 * requests every signer's own vote to find the faulty signers.
 */
export async function fetchSignatures(
  source: BatchSource,
  verifier: Omit<VerificationContext, 'manifest'>,
  batch: BatchInEpoch,
  from: From['from'],
): Promise<BatchSignature[]> {
  const { client, manifestOf, numberOf } = source
  const manifest = manifestOf(batch.epoch)
  const invalid = invalidShares(source, batch)
  const verifying = { ...verifier, manifest }
  const certificate =
    batch.accepts === null
      ? undefined
      : fromJson(certificateCodec, (await client.certificate(batch.batchId, { from })).certificate, 'certificate')
  const signatures = await Promise.all(
    batchSignatures(verifying, batch, certificate).map(async (verified) => {
      const reportedInvalid = invalid.filter(({ phase }) => phase === verified.phase).map(({ signer }) => signer)
      const signature = reportedInvalid.length === 0 ? verified : { ...verified, reportedInvalid }
      if (signature.valid || signature.phase !== 'vote') return signature
      return withBadVoters(
        verifying,
        signature,
        await fetchShares(client, signature, (signer) => numberOf(manifest, signer)),
      )
    }),
  )
  return signatures.map((signature) => {
    const { faulty = [], reportedInvalid = [] } = signature
    return { ...signature, ...withBadShareKeys(source, batch, [...faulty, ...reportedInvalid]) }
  })
}

async function fetchShares(
  client: BatchSource['client'],
  { batchId, entries }: BatchSignature,
  numberOf: (signer: number) => number,
): Promise<Map<number, string>> {
  const shares = new Map<number, string>()
  await Promise.all(
    entries
      .flatMap(({ signers }) => signers)
      .map(async (signer) => {
        // A signer that is down cannot return its share, so it is skipped.
        const response = await client.batch(batchId, { from: numberOf(signer) }).catch(() => undefined)
        if (response?.ownVote) shares.set(signer, response.ownVote.signature)
      }),
  )
  return shares
}

/** Fetches the data of all diagrams of a batch. */
export async function fetchDiagrams(
  source: BatchSource,
  verifier: Omit<VerificationContext, 'manifest'>,
  batch: BatchInEpoch,
  from?: From['from'],
): Promise<BatchDiagrams> {
  const [timeline, order, signatures] = await Promise.all([
    fetchTimeline(source, batch),
    fetchOrder(source, batch.batchId, from, { batchId: batch.batchId }),
    fetchSignatures(source, verifier, batch, from),
  ])
  const { transactions } = order.batches.find(({ id }) => id === batch.batchId) ?? {}
  const signers = signerFindings(source, batch)
  const subject: AskedBatch = { batchId: batch.batchId, transactions, ...signers }
  return {
    tree: { ...treeWithFaults(source, batch, timeline), ...subject },
    order: { ...order, ...signers },
    signatures: signatures.map((signature) => ({ ...signature, ...subject })),
    timeline: { ...timeline, ...subject },
  }
}

/**
 * The facts that explain a transaction's position and are the same for all transactions of its
 * batch.
 */
export type BatchFacts = Pick<
  ExplanationFacts,
  'manifest' | 'numbers' | 'initiator' | 'waitingFor' | 'waitsForFence' | 'neighbours' | 'signers' | 'halts'
>

/** Fetches the facts about a transaction's batch. Pass `order` if it is already known. */
export async function fetchBatchFacts(
  source: BatchSource,
  { txId, batchId, status }: TransactionData,
  from: From['from'],
  order?: OrderData,
): Promise<BatchFacts> {
  const { client, everyone } = source
  const batch = batchId === null ? undefined : await client.batch(batchId, { from })
  const manifest = source.manifestOf(batch?.epoch)
  const signers = await everyone(manifest, async (one) => {
    if (batchId !== null) return toSignerProgress(await client.batch(batchId, one))
    // With fair order, no batch is made without a quorum, so it matters which signers respond.
    if (manifest.order === 'fair' && status === 'pending') await client.show(txId, one)
    return undefined
  })
  // The arrival times explain the neighbours of a transaction that has reports.
  const hasReports = manifest.order === 'fair' && !isReconfiguration(batch?.keys ?? [])
  const neighbours: string[] = []
  if (batchId !== null && status === 'executed') {
    const [group, timelines] = await Promise.all([
      order ?? fetchOrder(source, batchId, from),
      everyone(manifest, (one) => client.timeline(batchId, one)),
    ])
    const wait = waitSentence(
      timelines.map((timeline) => timeline?.moments),
      manifest.syncByzantineBound,
    )
    neighbours.push(
      ...predecessorSentences(group, 'Its batch'),
      wait,
      ...(hasReports ? [] : sentencesAbout(group, batchId)),
    )
  }
  const { initiator = null, waitingFor = null } = batch ?? {}
  // The node may not have received the awaited batch yet.
  const awaited =
    waitingFor && 'batchId' in waitingFor
      ? await client.batch(waitingFor.batchId, { from }).catch(() => undefined)
      : undefined
  const numbers = numbersIn(source, batch?.epoch)
  // A node reports a transaction in its execution backlog as pending without a batch.
  const mayBeHeld = status === 'committed' ? waitingFor === null : status === 'pending' && batchId === null
  const halts = mayBeHeld
    ? await everyone(manifest, async (one) => haltIn((await client.briefStatus(one)).machine))
    : []
  return {
    manifest,
    numbers,
    initiator,
    waitingFor,
    waitsForFence: isFence(awaited?.keys ?? []),
    neighbours,
    signers,
    halts,
  }
}

/** Reads the halt in a signer's status, and ignores its malformed parts. */
function haltIn(machine: Partial<ReportedHalt> | undefined): ReportedHalt | undefined {
  const listed: ReportedHalt['fatal'] = Array.isArray(machine?.fatal) ? machine.fatal : []
  const fatal = listed.filter((one) => typeof one?.txId === 'string' && typeof one.reason === 'string')
  const blocked = typeof machine?.blocked === 'string' ? machine.blocked : null
  return fatal.length > 0 || blocked !== null ? { fatal, blocked } : undefined
}

/**
 * Explains a transaction's position in the order, or why it has not been executed yet. With fair
 * order, `arrivalTimes` is null if the transaction has no reports.
 */
export function explainTransaction(
  batchFacts: BatchFacts,
  { txId, batchId, status, reason, path, ballot, votes, score, position }: TransactionData,
  arrivalTimes?: ArrivalTimes | null,
): Explanation {
  const ofReports = arrivalTimes === null ? [NO_REPORTS] : (arrivalTimes?.sentences ?? [])
  const neighbours = [...ofReports, ...batchFacts.neighbours]
  return explainPosition({
    ...batchFacts,
    neighbours,
    txId,
    batchId,
    status,
    reason,
    path,
    ballot,
    votes,
    score,
    position,
  })
}

/** Extracts a signer's progress on a batch from its response. */
function toSignerProgress({ ownVote, promised, accepted, endorsedIn, acceptedIn }: BatchResponse): SignerProgress {
  const ballot = (accepted as { ballot?: number } | null)?.ballot ?? acceptedIn
  return { voted: ownVote !== null, promised, endorsed: endorsedIn ?? null, accepted: ballot ?? null }
}
