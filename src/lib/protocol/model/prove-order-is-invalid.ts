/**
 * Decides whether a coordinator's ORDER message (accept request) is provably invalid
 * (protocol/evidence.md). That is the case if the proposed value contradicts the votes or promises
 * attached to the message. A check that would require knowing which batches were executed is
 * treated as inconclusive, so that an honest coordinator is never accused.
 */
import { countBits, countSigners } from '../../base/bitmap.js'
import type { Crypto } from '../../base/bls/backend.js'
import type { Id } from '../../base/bytes.js'
import { baseOf, type Heights, keysInScope } from './arrival-view.js'
import { canBeUntimely } from './batch-time.js'
import { type Certificate, isSignedOrder, type Order, validateCertificate, validateVoteSet } from './certificate.js'
import { boundsOf, type Manifest } from './manifest.js'
import { isUntimely, predecessorsOf } from './ordering-score.js'
import { forcedValue, validatePromiseSet, votesToCount } from './promise-validation.js'
import { isSameValue } from './signed-statement-digests.js'
import type { Batch } from './transaction.js'
import { countedViews, type VoteSet } from './vote-set.js'
import { countUntimely, type Value } from './vote-tally.js'

/**
 * The result of checking an ORDER message: either why it is provably invalid, or why no violation
 * can be proved.
 */
export type OrderFinding = { type: 'false'; reason: string } | { type: 'unproved'; reason: string }

const provablyInvalid = (reason: string): OrderFinding => ({ type: 'false', reason })
const unproved = (reason: string): OrderFinding => ({ type: 'unproved', reason })

/**
 * Checks whether the coordinator's ORDER message for this batch is provably invalid. A message with
 * attached justifications (certificates or ORDER messages of other batches) cannot serve as
 * evidence. The coordinator's signature does not cover those attachments, so someone else could
 * have altered them.
 */
export function proveOrderInvalid(
  crypto: Crypto,
  manifest: Manifest,
  coordinator: number,
  batch: Batch,
  order: Order,
): OrderFinding {
  const { proof, value } = order
  if (proof.type === 'promises' && proof.promises.backings.length > 0)
    return unproved('the order has backings, which its signature does not cover')
  if (!isSignedOrder(crypto, manifest, coordinator, order))
    return unproved(`the order is not signed by its coordinator, signer ${coordinator}`)
  if ((order.ballot === 0) !== (proof.type === 'votes')) return provablyInvalid('the wrong kind of proof')
  if (proof.type === 'votes') {
    const { votes } = proof
    const count = countSigners(votes.entries)
    if (count < manifest.quorum) return provablyInvalid(`${count} votes, ${manifest.quorum} are needed`)
    const wrong = validateVoteSet(crypto, manifest, batch.id, votes)
    if (wrong !== undefined) return provablyInvalid(`of its votes, ${wrong}`)
    return checkAgainstVotes(manifest, batch, votes, count, value, new Set())
  }
  const { promises } = proof
  const wrong = validatePromiseSet({ crypto, manifest }, batch.id, order.ballot, promises)
  if (wrong !== undefined) return provablyInvalid(`of its promises, ${wrong}`)
  const m = countSigners(promises.statements)
  if (m < manifest.quorum) return provablyInvalid(`${m} promises, ${manifest.quorum} are needed`)
  const certified =
    manifest.deltaMs > 0 ? checkAgainstCertificate(crypto, manifest, order, promises.certificate) : undefined
  return certified ?? checkAgainstPromises(manifest, batch, promises, m, value)
}

/**
 * Whether the value of an ORDER message is invalid in every signer set in which its votes or
 * promises would be a quorum. No signature names the signer set, so a verifier that is not sure of
 * the epoch's manifest must check this too. It could otherwise accuse an honest coordinator.
 */
export function isInvalidInAnySignerSet(manifest: Manifest, batch: Batch, { ballot, proof, value }: Order): boolean {
  if ((ballot === 0) !== (proof.type === 'votes')) return true
  if (proof.type === 'promises' && proof.promises.certificate) return false
  const { entries } = proof.type === 'votes' ? proof.votes : proof.promises.votes
  const statements = proof.type === 'votes' ? entries : proof.promises.statements
  const m = countSigners(statements)
  // Nothing has verified these lists. With thousands of invented signers, the loop would block the verifier.
  if (Math.max(m, entries.length, statements.length) > manifest.n) return false
  for (let n = m; boundsOf(n, manifest.tolerance).quorum <= m; n++) {
    const resized = { ...manifest, ...boundsOf(n, manifest.tolerance) }
    const found =
      proof.type === 'votes'
        ? checkAgainstVotes(resized, batch, proof.votes, m, value, new Set())
        : checkAgainstPromises(resized, batch, proof.promises, m, value)
    if (found.type === 'unproved') return false
  }
  return true
}

/** Checks that the value in an ORDER message follows from the `m` attached promises. */
function checkAgainstPromises(
  manifest: Manifest,
  batch: Batch,
  promises: Extract<Order['proof'], { type: 'promises' }>['promises'],
  m: number,
  value: Value,
): OrderFinding {
  const forced = forcedValue({ manifest }, promises, m)
  if (forced === 'missing') return provablyInvalid('a forced value that is not shown')
  if (forced) {
    const same = isSameValue(manifest.clusterId, forced, value)
    return same ? unproved('its value is the forced one') : provablyInvalid('another value than the forced one')
  }
  return checkAgainstVotes(
    manifest,
    batch,
    votesToCount(promises),
    m,
    value,
    new Set(promises.statements.flatMap(({ blockers }) => blockers)),
    promises.base,
  )
}

/**
 * Checks recovery rule 0: if the synchrony guard is on and an ORDER message carries a certificate,
 * the message must propose the certified value. The check is inconclusive for a fast-path
 * certificate, because its value can be derived only from the logs of executed batches.
 */
function checkAgainstCertificate(
  crypto: Crypto,
  manifest: Manifest,
  { batchId, value }: Order,
  certificate: Certificate | null,
): OrderFinding | undefined {
  if (!certificate) return undefined
  if (certificate.batchId !== batchId) return provablyInvalid('a certificate of another batch')
  const wrong = validateCertificate(crypto, manifest, certificate)
  if (wrong !== undefined) return provablyInvalid(`a certificate with ${wrong}`)
  if (certificate.type === 'fast') return unproved('a fast certificate stands behind the value')
  const same = isSameValue(manifest.clusterId, certificate.value, value)
  return same ? unproved('its value is the certified one') : provablyInvalid('another value than the certified one')
}

/**
 * Checks that the value in an ORDER message follows from the attached votes. `blockers` are the
 * conflicting batches that, according to the promises, must be ordered first. The value may list
 * those batches as predecessors even without enough votes.
 */
function checkAgainstVotes(
  manifest: Manifest,
  batch: Batch,
  votes: VoteSet,
  m: number,
  value: Value,
  blockers: ReadonlySet<Id>,
  statedBase?: Heights,
): OrderFinding {
  const { base, predecessors, tallies } = value
  if (!tallies) return provablyInvalid('a value without counts')
  if (tallies.m !== m) return provablyInvalid(`${tallies.m} votes counted of ${m}`)
  const untimely = canBeUntimely(batch.keys) ? countUntimely(countedViews(votes)) : 0
  if (isUntimely({ untimely }, manifest) !== (value.untimely ?? false))
    return provablyInvalid('another verdict on the timestamp than its votes’')
  const views = votes.entries.map(({ view }) => view)
  const expected = statedBase ?? baseOf(views, batch.keys)
  if (expected.size !== base.size || [...expected].some(([key, height]) => base.get(key) !== height))
    return provablyInvalid(statedBase ? 'another base than the stated one' : 'another base than its votes’')
  const counted = new Set(predecessorsOf({ votes: m, base, inc: tallies.inc }, manifest))
  const given = new Set(predecessors)
  if ([...counted].some((named) => !given.has(named)))
    return provablyInvalid('it leaves out a predecessor by its own counts')
  if (predecessors.some((named) => !counted.has(named) && !blockers.has(named)))
    return provablyInvalid('it names a predecessor without the counts for it')
  // Votes refer to executed batches as prefixes of each dependency key's log. If the prefixes
  // differ in length, the vote counts cannot be checked without those logs, so nothing is proved.
  if (
    views.some(({ heights }) =>
      [...keysInScope(batch.keys, heights)].some((key) => (heights.get(key) ?? 0) !== (base.get(key) ?? 0)),
    )
  )
    return unproved('its votes begin at different heights, so its counts need the history')
  const inc = new Map<Id, number>()
  for (const { view, signers } of votes.entries)
    for (const named of view.pending) inc.set(named, (inc.get(named) ?? 0) + countBits(signers))
  if ([...tallies.inc].some(([named, count]) => inc.get(named) !== count))
    return provablyInvalid('other counts than its votes’')
  // The coordinator may omit the vote count of a batch that lies in the log prefixes shared by all
  // votes (`base`). This check has no logs, so it cannot tell which batches those are. A missing
  // count therefore proves a violation only if `base` is empty.
  if (base.size === 0 && inc.size !== tallies.inc.size)
    return provablyInvalid('a batch that its votes name is not counted')
  return unproved('nothing in it is false by itself')
}
