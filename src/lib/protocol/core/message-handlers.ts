/**
 * Routes each type of message from another signer to the component that handles it
 * (protocol/messages.md, *Messages*).
 */

import type { Message, MessageOf } from '../model/message.js'
import type { Components } from './assemble-signer.js'
import type { SignerContext } from './shared-signer-state.js'
import { detectLossFromPruning } from './state-loss/loss-detection.js'
import { closedMessageAt } from './sync/exchange-epoch-closing-certificates.js'
import { buildReadBarrierResponse } from './sync/read-barrier.js'

export type Handlers = { readonly [T in Message['type']]: (from: number, message: MessageOf<T>) => void }

/** The message types that a node still handles while it is not in the current signer set. */
export const NON_SIGNER_MESSAGE_TYPES: ReadonlySet<Message['type']> = new Set([
  'certificate',
  'finals',
  'closed',
  'fetch',
  'have',
  'certified-request',
  'certified',
  'sync',
  'page',
  'heads-request',
  'heads',
  'news',
])

const ignored = () => {}

export function createHandlers(ctx: SignerContext, components: Components): Handlers {
  const { rounds, ballots, coordinator, certificates, epochTransition } = components
  const { stateRecoveryResponder, stateRecovery, attestations, logSync, adaptiveTimeouts, readBarrier, proposer } =
    components
  const { fairProposer, finality } = components
  const toFinality = (from: number, message: Message) => finality.listener?.onMessage(from, message)
  return {
    propose: (from, message) => rounds.onPropose(from, message),
    vote: (from, message) => rounds.onVote(from, message),
    order: (from, message) => (message.order.ballot === 0 ? rounds : ballots).onOrder(from, message),
    accept: (from, message) => (message.ballot === 0 ? rounds : coordinator).onAccept(from, message),
    endorse: (from, message) => (message.ballot === 0 ? rounds : coordinator).onAccept(from, message),
    lock: ctx.manifest.hasLockRound
      ? (from, message) => (message.lock.ballot === 0 ? rounds : ballots).onLock(from, message)
      : ignored,
    certificate: (from, { certificate }) => certificates.receive(from, certificate),
    ask: (from, message) => rounds.onSignatureRequest(from, message),
    shares: (from, message) => rounds.onShares(from, message),
    timeout: (from, message) => ballots.onTimeout(from, message),
    prepare: (from, message) => ballots.onPrepare(from, message),
    forwarded: (from, message) => components.forwarder.onForwarded(from, message),
    sums: (from, message) => components.aggregator.onSums(from, message),
    promise: (from, message) => coordinator.onPromise(from, message),
    refuse: (from, message) => ballots.refusals.onRefusal(from, message),
    blockers: (from, message) => coordinator.onBlockers(from, message),
    'justifications-request': (from, message) => components.justifications.onRequest(from, message),
    justifications: (from, message) => components.justifications.onResponse(from, message),
    notice: toFinality,
    inquire: toFinality,
    finals: (from, message) => {
      epochTransition.onFinals(from, message)
      toFinality(from, message)
    },
    recall: (from, message) => {
      toFinality(from, message)
      stateRecoveryResponder.onRecall(from, message)
    },
    recalled: (from, message) => {
      components.epochCheck.onRecalled(from, message)
      stateRecovery.onRecalled(from, message)
    },
    fetch: (from, message) => certificates.onFetch(from, message),
    'fetch-sequence': (from, message) => certificates.onFetchSequence(from, message),
    have: (from, message) => {
      components.epochCheck.onBatchSeen(message.batch)
      certificates.onHave(from, message)
    },
    'certified-request': (from, message) => ctx.send(from, attestations.buildResponse(message)),
    certified: (from, message) => {
      attestations.onCertified(from, message)
      toFinality(from, message)
    },
    sync: (from, message) => {
      logSync.onSync(from, message)
      toFinality(from, message)
      const closed = closedMessageAt(ctx.journal, message.executed)
      if (closed) ctx.send(from, closed)
    },
    page: (from, message) => {
      toFinality(from, message)
      logSync.onPage(from, message)
      detectLossFromPruning(ctx, logSync.prunedBy)
    },
    // A signer that lost its records does not report the hashes of its logs, because the requester
    // could mistake the missing batches for a divergence. It still responds to an empty request,
    // which is only a latency probe.
    'heads-request': (from, { heights }) =>
      ctx.hasLostRecords && heights.size > 0
        ? stateRecovery.announceLoss(from)
        : ctx.send(from, { type: 'heads', heads: ctx.journal.logs.headsAt(heights) }),
    'logs-request': toFinality,
    logs: toFinality,
    heads: (from, message) => {
      adaptiveTimeouts.onProbeResponse(from)
      toFinality(from, message)
    },
    // A signer that lost records, or may have to roll back its log, does not answer read barrier
    // requests.
    'news-request': (from, message) =>
      ctx.isNonVoting || ctx.sendImmediately(from, buildReadBarrierResponse(ctx, message)),
    news: (from, message) => readBarrier.onResponse(from, message),
    rest: () => proposer.onPause(),
    'renewal-request': (from, message) => components.renewal.onRequest(from, message),
    'renewal-approval': (from, message) => components.renewal.onApproval(from, message),
    executed: (from, message) => components.epochCloser.onReport(from, message),
    closed: (from, message) => components.epochCloser.onClosed(from, message),
    'report-request': (from, message) => fairProposer?.reporter.onReportRequest(from, message),
    report: (from, message) => fairProposer?.collector.onReport(from, message),
    'bodies-request': (from, message) => fairProposer?.reporter.onBodiesRequest(from, message),
    bodies: (from, message) => fairProposer?.collector.onBodies(from, message),
    relay: (from, message) => fairProposer?.onRelay(from, message),
    // The evidence component (`gossip.ts`) inspects every message after its handler has run, and
    // processes these message types at that point. They need no handler here.
    heard: ignored,
    halves: ignored,
    proof: ignored,
    'proof-offer': ignored,
    'proof-request': ignored,
    // The node measures clocks, and gives the core only the resulting time.
    'clock-request': ignored,
    clock: ignored,
    // The node passes these messages to the result protocol (`lib/protocol/results/`).
    'result-request': ignored,
    'result-share': ignored,
    'link-result-request': ignored,
    'link-result-share': ignored,
    'result-certificate': ignored,
    'leaves-request': ignored,
    leaves: ignored,
    // These messages are exchanged only between a signer and a peer (a non-voting node).
    'changes-request': ignored,
    changes: ignored,
    'lasting-state-request': ignored,
    'lasting-snapshot-request': ignored,
    'part-request': ignored,
    state: ignored,
    'state-epochs': ignored,
    snapshot: ignored,
    part: ignored,
    'blocks-request': ignored,
    blocks: ignored,
  }
}
