/**
 * The attack strategies of a single Byzantine signer (protocol/evidence.md). Each changes the
 * messages of an honest signer in one way. `false-response-attack.ts` has the attack on peers, and
 * `collusion.ts` the attacks of several signers together.
 */
import { bitmapOf, countBits, hasBit, includesAll, overlaps } from '../../base/bitmap.js'
import { mergeMultiSignatures, signersOf } from '../../base/bls/multi-signature.js'
import { type Id, toHex, utf8 } from '../../base/bytes.js'
import { getOrAdd } from '../../base/collections.js'
import { digestOf } from '../../base/hash.js'
import type { Effect } from '../core/events-and-effects.js'
import { treeOf } from '../model/aggregation-tree.js'
import type { ArrivalView } from '../model/arrival-view.js'
import { type Order, signOrder } from '../model/certificate.js'
import type { Message, MessageOf } from '../model/message.js'
import { isFast } from '../model/ordering-score.js'
import { prepareDigest, timeoutDigest, valueDigest, voteDigest } from '../model/signed-statement-digests.js'
import { type Batch, MAX_BATCH_TIME, makeBatch } from '../model/transaction.js'
import { countedViews, multiSignatureOf, type VoteSet, voteSetOf } from '../model/vote-set.js'
import { fastValue, slowValue, tallyOf } from '../model/vote-tally.js'
import {
  type Attack,
  type AttackContext,
  changedPromise,
  corruptSignature,
  rewriteMessages,
  signedVote,
} from './byzantine-signer.js'
import { repeatedBatch } from './fabricate-batches.js'
import { falseReports } from './false-report-attack.js'
import { misleadPeers } from './false-response-attack.js'
import { falseVerdict } from './false-time-attack.js'
import { flood } from './flood-attack.js'
import { obstructClosing } from './obstruct-epoch-change-attack.js'
import { replayAny } from './replay-attack.js'
import { censorClient, unfairRoot } from './unfair-root-attack.js'

/** Attack strategy: sends no messages. */
function silent(): Attack {
  return rewriteMessages(() => undefined)
}

/**
 * Attack strategy: forwards other signers' messages, but never votes, accepts or promises. The
 * wrapped signer signs nothing (`Signer.abstain`), so only its empty answers have to be dropped.
 */
function withhold(): Attack {
  return rewriteMessages((message) => {
    if (message.type === 'vote') return message.votes ? message : undefined
    return (message.type === 'accept' || message.type === 'endorse') && !message.accepts ? undefined : message
  })
}

/** Attack strategy: sends each signer a vote for a different arrival view. */
function equivocate(tools: AttackContext): Attack {
  return changingVotes(tools, (view) => ({ ...view, pending: view.pending.filter(() => tools.random.upTo(1) === 0) }))
}

/**
 * Attack strategy: reverses its vote, naming as predecessors exactly the pending batches that
 * arrived later.
 */
function flip(tools: AttackContext): Attack {
  return changingVotes(tools, (view, batchId) => {
    const keys = tools.journal.get(batchId)?.batch.keys ?? []
    const others = [...tools.journal.pendingOn(keys)].filter(
      (named) => named !== batchId && !view.pending.includes(named),
    )
    return { ...view, pending: others.sort() }
  })
}

/** Attack strategy: votes for predecessors that do not exist. */
function invent(tools: AttackContext): Attack {
  return changingVotes(tools, (view) => ({ ...view, pending: [...view.pending, toHex(tools.random.bytes(32))].sort() }))
}

/** Attack strategy: claims key log heights that no signer has reached. */
function boast(tools: AttackContext): Attack {
  return changingVotes(tools, (view, batchId) => {
    const [key] = tools.journal.get(batchId)?.batch.keys ?? []
    if (key === undefined) return view
    return {
      ...view,
      heights: new Map([...view.heights, [key, (view.heights.get(key) ?? 0) + 1 + tools.random.upTo(900)] as const]),
    }
  })
}

/**
 * Builds an attack that signs a changed arrival view wherever the signer sends its own vote: up the
 * tree, alone or with the votes of its subtree, or in a promise.
 */
function changingVotes(tools: AttackContext, alter: (view: ArrivalView, batchId: Id) => ArrivalView): Attack {
  const { self, manifest } = tools
  return rewriteMessages((message) => {
    if (message.type === 'promise')
      return changedPromise(tools, message, { view: alter(message.promise.view, message.batchId) })
    if (message.type !== 'vote' || !message.votes) return message
    const { batchId } = message
    const [sent, own] = [signersOf(message.votes), tools.journal.get(batchId)?.vote]
    if (!own || !hasBit(sent, self)) return message
    const view = alter(own.view, batchId)
    const signers = bitmapOf(manifest.n, [self])
    const changed = { entries: [{ view, signers }], signature: signedVote(tools, batchId, view) }
    const below = tools
      .votesOf(batchId)
      .filter((set) => !hasBit(signersOf(set), self) && includesAll(sent, signersOf(set)))
    return {
      ...message,
      votes: below.length === 0 ? changed : (mergedVotes(tools, batchId, [changed, ...below]) ?? changed),
    }
  })
}

/** Returns undefined if there are no votes, or a signature is malformed. */
function mergedVotes({ crypto, manifest }: AttackContext, batchId: Id, sets: readonly VoteSet[]): VoteSet | undefined {
  const signatures = sets.map((set) => multiSignatureOf(manifest, batchId, set))
  const merged = mergeMultiSignatures(crypto.bls, signatures)
  const views = sets.flatMap(({ entries }) => entries.map(({ view }) => view))
  return merged && voteSetOf(merged, new Map(views.map((view) => [toHex(voteDigest(manifest, batchId, view)), view])))
}

/**
 * Divides the signers for an attack of a root signer, by the parity of their indexes. In a deep tree
 * the root's few children often have the same parity, and the attack would then treat all alike.
 */
function isInHalf({ manifest, self }: AttackContext, batch: Batch, signer: number, parity: 0 | 1): boolean {
  const children = treeOf(batch.id, self, manifest, batch.bytes.length).childrenOf(self)
  const areAlike = children.length > 1 && new Set(children.map((child) => child % 2)).size === 1
  return areAlike && children.includes(signer) ? signer === children.at(-1) : signer % 2 === parity
}

/** Attack strategy: corrupts the signatures that it sends up the tree. */
function badShare({ random }: AttackContext): Attack {
  return rewriteMessages((message) => {
    if (message.type === 'vote' && message.votes) {
      // In half of the batches, the parent cannot even add the signature to others.
      const signature = message.batchId < '8' ? corruptSignature(message.votes.signature) : new Uint8Array(96)
      return { ...message, votes: { ...message.votes, signature } }
    }
    if ((message.type === 'accept' || message.type === 'endorse') && message.accepts)
      return {
        ...message,
        accepts: {
          ...message.accepts,
          signature: random.upTo(1) === 0 ? corruptSignature(message.accepts.signature) : random.bytes(96),
        },
      }
    return message
  })
}

/** Attack strategy: claims that its whole subtree cast the same vote as itself. */
function forgeSubtreeVotes(tools: AttackContext): Attack {
  const { journal } = tools
  return rewriteMessages((message) => {
    if (message.type !== 'vote' || !message.votes) return message
    const known = journal.get(message.batchId)
    const [entry] = message.votes.entries
    if (!known || !entry) return message
    const all = message.votes.entries.reduce(
      (sum, { signers }) => sum.map((byte, i) => byte | (signers[i] ?? 0)),
      new Uint8Array(entry.signers.length),
    )
    const view = known.vote?.view ?? entry.view
    return {
      ...message,
      votes: { entries: [{ view, signers: all }], signature: signedVote(tools, message.batchId, view) },
    }
  })
}

/**
 * Attack strategy: proposes two batches with the same sequence number, each to a part of the tree.
 */
function equivocatingRootSigner(tools: AttackContext): Attack {
  const twins = new Map<Id, Batch>()
  const twinOf = (batch: Batch): Batch => {
    let twin = twins.get(batch.id)
    if (!twin) {
      const { epoch, initiator, sequence, time, transactions } = batch
      twin =
        repeatedBatch(tools, batch, sequence) ??
        makeBatch(tools.crypto.ed25519, tools.manifest.clusterId, tools.linkSecretKey, {
          epoch,
          initiator,
          sequence,
          // No signer could decode a batch with a later time.
          time: time < MAX_BATCH_TIME ? time + 1 : time - 1,
          transactions,
        })
      twins.set(batch.id, twin)
    }
    return twin
  }
  return rewriteMessages((message, to) => {
    if (message.type !== 'propose' || message.batch.initiator !== tools.self) return message
    return isInHalf(tools, message.batch, to, 1) ? { ...message, batch: twinOf(message.batch) } : message
  })
}

/** Attack strategy: sends its own batches to only a part of the tree. */
function halfProposal(tools: AttackContext): Attack {
  return rewriteMessages((message, to) =>
    message.type === 'propose' && message.batch.initiator === tools.self && isInHalf(tools, message.batch, to, 0)
      ? undefined
      : message,
  )
}

/**
 * Attack strategy: as the root signer, shows different signers different subsets of the votes that
 * it received. An order with a bare quorum leaves it no choice of votes, so half of the signers get
 * theirs only when a further vote has arrived. In a flat tree it would otherwise mostly be honest.
 */
function twoFacedRoot(tools: AttackContext): Attack {
  const { manifest, crypto, linkSecretKey, journal } = tools
  const shares = new Map<Id, VoteSet[]>()
  const others = new Map<Id, Order | null>()
  const held = new Map<Id, { order: Order; recipients: Set<number> }>()
  const otherOrder = (order: Order): Order | null => {
    const known = journal.get(order.batchId)
    const own = known?.vote && {
      entries: [{ view: known.vote.view, signers: bitmapOf(manifest.n, [tools.self]) }],
      signature: known.vote.signature,
    }
    const received = shares.get(order.batchId) ?? []
    const drawn = [...(own ? [own] : []), ...received].filter(() => tools.random.upTo(4) > 0)
    // In a deep tree, a quorum needs the votes of every child, so only the own vote can be left out.
    const candidates = [drawn, received, [...(own ? [own] : []), ...received]]
    for (const sets of candidates) {
      const other = known && orderFrom(order.batchId, known.batch, sets)
      if (other && valueDigest(manifest.clusterId, other.value) !== valueDigest(manifest.clusterId, order.value))
        return other
    }
    return null
  }
  const orderFrom = (batchId: Id, batch: Batch, sets: readonly VoteSet[]): Order | null => {
    const votes = mergedVotes(tools, batchId, sets)
    const tally = votes && tallyOf(batch.keys, countedViews(votes), journal.logs)
    if (!votes || !tally || 'behindOn' in tally || tally.votes < manifest.quorum) return null
    const value = isFast(tally, manifest) ? fastValue(tally, manifest) : slowValue(tally, manifest)
    return signOrder(crypto, manifest, linkSecretKey, {
      batchId,
      ballot: 0,
      value,
      proof: { type: 'votes', votes },
    })
  }
  const rewrite = rewriteMessages((message, to) => {
    if (message.type !== 'order' || message.order.ballot !== 0) return message
    const batch = journal.get(message.order.batchId)?.batch
    if (batch?.initiator !== tools.self) return message
    if (!others.has(message.order.batchId)) others.set(message.order.batchId, otherOrder(message.order))
    if (!isInHalf(tools, batch, to, 0)) return message
    const { order } = message
    const other = others.get(batch.id)
    if (other) return { type: 'order', order: other }
    const hasAllVotes = order.proof.type !== 'votes' || countBits(signersOf(order.proof.votes)) === manifest.n
    if (hasAllVotes) return message
    getOrAdd(held, batch.id, () => ({ order, recipients: new Set<number>() })).recipients.add(to)
    return undefined
  })
  const release = (batchId: Id): Effect[] => {
    const waiting = held.get(batchId)
    const order = waiting && otherOrder(waiting.order)
    if (!waiting || !order) return []
    held.delete(batchId)
    others.set(batchId, order)
    return [...waiting.recipients].map((to) => ({ type: 'send', to, message: { type: 'order', order } }))
  }
  return (event, effects) => {
    if (event.type === 'message' && event.message.type === 'vote' && event.message.votes) {
      const { batchId, votes } = event.message
      const known = shares.get(batchId) ?? []
      const signers = signersOf(votes)
      const isNew = known.every((set) => set.entries.every((entry) => !overlaps(entry.signers, signers)))
      if (isNew) {
        shares.set(batchId, [...known, votes])
        return [...release(batchId), ...rewrite(event, effects)]
      }
    }
    return rewrite(event, effects)
  }
}

/** Attack strategy: randomly drops vote messages that it should forward. */
function censor({ random }: AttackContext): Attack {
  return rewriteMessages((message) => (message.type === 'vote' && random.upTo(2) === 0 ? undefined : message))
}

/** Attack strategy: sends no certificates. */
function withheldCertificate(): Attack {
  return rewriteMessages(withoutCertificate)
}

function withoutCertificate(message: Message): Message | undefined {
  if (message.type === 'certificate') return undefined
  return message.type === 'have' ? { ...message, certificate: null } : message
}

/** Attack strategy: sends certificates to only one signer. */
function certificateToOne({ self, manifest }: AttackContext): Attack {
  const chosen = (self + 1) % manifest.n
  return rewriteMessages((message, to) => (to === chosen ? message : withoutCertificate(message)))
}

/**
 * Attack strategy: proposes a value that does not follow from the votes or promises in its proof.
 */
function unjustifiedOrder(tools: AttackContext): Attack {
  const { crypto, manifest, linkSecretKey, random } = tools
  return rewriteMessages((message) => {
    if (message.type !== 'order') return message
    const { batchId, ballot, value, proof } = message.order
    const predecessors = value.predecessors.filter(() => random.upTo(1) === 0)
    const changed = {
      ...value,
      predecessors: predecessors.length < value.predecessors.length ? predecessors : [toHex(digestOf(utf8(batchId)))],
    }
    return {
      type: 'order',
      order: signOrder(crypto, manifest, linkSecretKey, { batchId, ballot, value: changed, proof }),
    }
  })
}

/** Attack strategy: names blockers in its promises without a justification. */
function falseBlockers(tools: AttackContext): Attack {
  return rewriteMessages((message) => {
    if (message.type !== 'promise') return message
    const keys = tools.journal.get(message.batchId)?.batch.keys ?? []
    const others = [...tools.journal.pendingOn(keys)].filter((named) => named !== message.batchId)
    const blockers = [...new Set([...message.promise.blockers, ...others, toHex(tools.random.bytes(32))])].sort()
    return changedPromise(tools, message, { blockers })
  })
}

/** Attack strategy: omits the value that it accepted earlier from its promises. */
function hiddenAccepts(tools: AttackContext): Attack {
  return rewriteMessages((message) =>
    message.type === 'promise'
      ? changedPromise(tools, message, {
          accepted: null,
          value: null,
          endorsements: undefined,
          certificate: null,
          blockers: [],
          backings: [],
        })
      : message,
  )
}

/** Attack strategy: starts ballots although no other signer has timed out. */
function preEmpt(tools: AttackContext): Attack {
  const { manifest, crypto, blsSecretKey, linkSecretKey, random, self } = tools
  return (_event, effects) => {
    if (random.upTo(7) > 0) return effects
    const batchId = [...tools.journal.undecided][0]
    if (batchId === undefined) return effects
    const ballot = 1 + random.upTo(3 * manifest.n)
    const signature = crypto.bls.sign(blsSecretKey, timeoutDigest(manifest, batchId, ballot))
    const prepare: MessageOf<'prepare'> = {
      type: 'prepare',
      batchId,
      ballot,
      timeouts: { signers: bitmapOf(manifest.n, [self]), signature },
      signature: crypto.ed25519.sign(linkSecretKey, prepareDigest(manifest, batchId, ballot)),
    }
    const to = random.upTo(manifest.n - 1)
    if (to === self) return effects
    return [
      ...effects,
      { type: 'send', to, message: { type: 'timeout', batchId, ballot, signature } },
      { type: 'send', to, message: prepare },
    ]
  }
}

/** Attack strategy: resends its earlier messages at random times to random signers. */
function replay({ random, self, manifest, sentMessages }: AttackContext): Attack {
  return (_event, effects) => {
    for (const effect of effects)
      if (effect.type === 'send' && sentMessages.length < 256) sentMessages.push(effect.message)
    const to = random.upTo(manifest.n - 1)
    if (sentMessages.length === 0 || to === self || random.upTo(3) > 0) return effects
    return [...effects, { type: 'send', to, message: random.pick(sentMessages) }]
  }
}

/** All attack strategies of a single signer, by the names that users type. */
export const STRATEGIES = {
  silent,
  withhold,
  equivocate,
  flip,
  invent,
  boast,
  'bad-share': badShare,
  'lie-subtree': forgeSubtreeVotes,
  'two-faced-initiator': equivocatingRootSigner,
  'half-proposal': halfProposal,
  'two-faced-root': twoFacedRoot,
  censor,
  'withheld-certificate': withheldCertificate,
  'certificate-to-one': certificateToOne,
  'unjustified-order': unjustifiedOrder,
  'false-blockers': falseBlockers,
  'hidden-accepts': hiddenAccepts,
  'pre-empt': preEmpt,
  replay,
  'mislead-peers': misleadPeers,
  'replay-any': replayAny,
  flood,
  'obstruct-closing': obstructClosing,
  'false-time': falseVerdict,
  'false-reports': falseReports,
  'unfair-root': unfairRoot,
  'censor-client': censorClient,
} as const satisfies Record<string, (tools: AttackContext) => Attack>

/** The name of an attack strategy in `STRATEGIES`. */
export type Strategy = keyof typeof STRATEGIES
