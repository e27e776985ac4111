/**
 * The attack on the closing of an epoch (protocol/epochs.md). A Byzantine signer tries to make the
 * honest signers close the epoch too early, with different fences, or never.
 */
import { bitmapOf } from '../../base/bitmap.js'
import { toHex } from '../../base/bytes.js'
import type { Effect } from '../core/events-and-effects.js'
import { closingDigest, type ExecutedSet } from '../model/epoch-closing-certificate.js'
import type { Message, MessageOf } from '../model/message.js'
import { type Attack, type AttackContext, corruptSignature, rewriteMessages } from './byzantine-signer.js'
import {
  emptyTransaction,
  isEpochEndNear,
  mayPropose,
  ownBatch,
  proposeToOne,
  recentKeys,
} from './fabricate-batches.js'

type Report = MessageOf<'executed'>

/** The number of batches that race with the fence, and the number of copies of the fence. */
const RACING_BATCHES = 3
const FENCE_COPIES = 2
/** The number of reports in an epoch to which the signer responds at once. */
const MAX_RESPONSES = 200

/** Attack strategy: combines all attacks on the closing of an epoch. */
export function obstructClosing(tools: AttackContext): Attack {
  const attacks = [raceWithFence(tools), copyFence(tools), falsifyReports(tools), showOutcomesToOne(tools)]
  return (event, effects) => attacks.reduce((rewritten, attack) => attack(event, rewritten), effects)
}

/**
 * Proposes batches as soon as a reconfiguration is in sight, so that they are in flight with it.
 */
function raceWithFence(tools: AttackContext): Attack {
  const { journal, random, self } = tools
  let left = RACING_BATCHES
  let isClosing = false
  return (event, effects) => {
    isClosing ||= isEpochEndNear(tools, event)
    if (!isClosing || left === 0 || !mayPropose(tools, event) || random.upTo(1) === 0) return effects
    left--
    const keys = random.upTo(1) === 0 ? recentKeys(tools) : [`race:${left}`]
    const batch = ownBatch(tools, [emptyTransaction(tools, keys)], journal.nextSequence(self))
    return [...effects, ...tools.propose(batch, event.now)]
  }
}

/** Proposes an approved reconfiguration again in batches of its own, some to only one signer. */
function copyFence(tools: AttackContext): Attack {
  const { journal, random, self } = tools
  let left = FENCE_COPIES
  return (event, effects) => {
    const fence = journal.get(journal.fences[0] ?? '')?.batch
    if (!fence || left === 0 || !mayPropose(tools, event)) return effects
    left--
    const copy = ownBatch(tools, fence.transactions, journal.nextSequence(self))
    return [...effects, ...(random.upTo(1) === 0 ? tools.propose(copy, event.now) : proposeToOne(tools, copy))]
  }
}

/**
 * Sends each signer another report of executed batches, and forged closing certificates. The most
 * useful lie is to confirm the receiver's own report, which may complete a quorum there alone.
 */
function falsifyReports(tools: AttackContext): Attack {
  const { random } = tools
  let responses = 0
  const rewrite = rewriteMessages((message) => {
    if (message.type === 'closed' && random.upTo(1) === 0) return forgeClosed(tools, message.closing) ?? message
    return message.type === 'executed' ? falsify(tools, message) : message
  })
  return (event, effects) => {
    const rewritten = rewrite(event, effects)
    if (event.type !== 'message' || event.message.type !== 'executed' || responses++ >= MAX_RESPONSES) return rewritten
    const report = event.message
    const messages = [signReport(tools, report), random.upTo(1) === 0 ? forgeClosed(tools, report) : undefined]
    const sends = messages.flatMap((message): Effect[] => (message ? [{ type: 'send', to: event.from, message }] : []))
    return [...rewritten, ...sends]
  }
}

function falsify(tools: AttackContext, report: Report): Report | undefined {
  const { random } = tools
  const signed = signReport(tools, report)
  switch (random.upTo(4)) {
    case 0:
      return undefined
    case 1: {
      const executed = report.executed + random.pick([0, 1, 1_000_000])
      return signReport(tools, { ...report, executed, digest: toHex(random.bytes(32)) })
    }
    case 2:
      return {
        ...signed,
        fence: signed.fence && { ...signed.fence, signature: corruptSignature(signed.fence.signature) },
      }
    case 3:
      // A well-formed signature of another statement spoils the aggregate without being noticed.
      return { ...signed, fence: signReport(tools, { ...report, executed: report.executed + 1 }).fence }
    default:
      return signed
  }
}

/** Signs a report for the fence that it names, or for any fence, whether decided or not. */
function signReport({ journal, random, crypto, blsSecretKey, manifest }: AttackContext, report: Report): Report {
  const batchId = report.fence?.batchId ?? (journal.fences.length > 0 ? random.pick(journal.fences) : undefined)
  if (batchId === undefined) return report
  const signature = crypto.bls.sign(blsSecretKey, closingDigest(manifest, { ...report, batchId }))
  return { ...report, fence: { batchId, signature } }
}

/** Returns a closing certificate for any fence that only the Byzantine signer has signed. */
function forgeClosed(tools: AttackContext, { epoch, executed, digest }: ExecutedSet): Message | undefined {
  const { manifest, random, self } = tools
  const { fence } = signReport(tools, { type: 'executed', epoch, executed, digest, fence: null })
  if (!fence) return undefined
  const signers = bitmapOf(manifest.n, random.upTo(1) === 0 ? [self] : [...manifest.signers.keys()])
  return { type: 'closed', closing: { epoch, executed, digest, ...fence, signers } }
}

/** Once a reconfiguration is in sight, withholds certificates from all signers except one. */
function showOutcomesToOne(tools: AttackContext): Attack {
  const chosen = tools.random.upTo(tools.manifest.n - 1)
  let isClosing = false
  const rewrite = rewriteMessages((message, to) => {
    if (to === chosen) return message
    if (message.type === 'have') return { ...message, certificate: null }
    return message.type === 'certificate' ? undefined : message
  })
  return (event, effects) => {
    isClosing ||= isEpochEndNear(tools, event)
    return isClosing ? rewrite(event, effects) : effects
  }
}
