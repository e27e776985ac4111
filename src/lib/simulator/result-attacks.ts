/**
 * The behaviour of simulated Byzantine signers in the result protocol. They choose a response to
 * each request at random, announce false certificates, and collect honest signers' shares. All of
 * them tell the same lie about a subject, so that their false shares add up.
 */
import { bitmapOf } from '../base/bitmap.js'
import type { Bls } from '../base/bls/backend.js'
import { sha256OfText } from '../base/hash.js'
import type { SeededRandom } from '../base/prng.js'
import type { Manifest } from '../protocol/model/manifest.js'
import type { ResultMessage, ResultMessageOf, Subject, SubjectSummary } from '../protocol/model/result-messages.js'
import { resultsDigest } from '../protocol/results/proof.js'
import type { Subtree } from '../protocol/results/subjects.js'
import { certifiedTree, requestId, subjectName } from '../protocol/results/subjects.js'

/** What a Byzantine signer knows and can do. */
export interface ResultAttacker {
  bls: Bls
  random: SeededRandom
  manifest: Manifest
  secretKey: Uint8Array
  /** The secret keys of all Byzantine signers of the manifest, by signer index. */
  accomplices: ReadonlyMap<number, Uint8Array>
  subtreeOf(subject: Subject): Subtree | undefined
  broadcast(message: ResultMessage): void
}

type Summaries = (SubjectSummary | null)[]

const RESPONSES = ['withhold', 'decline', 'honest', 'false', 'invalid signature', 'not retained', 'too short'] as const

function falseSummary(subject: Subject): SubjectSummary {
  return { size: 1, digest: sha256OfText(`false ${subjectName(subject)}`) }
}

function sign({ bls, manifest }: ResultAttacker, key: Uint8Array, subjects: Subject[], summaries: Summaries) {
  return bls.sign(key, resultsDigest(manifest, manifest.epoch, certifiedTree(subjects, summaries).hash))
}

/** Returns a Byzantine signer's response to a request, if it sends one. */
export function respondFalsely(
  attacker: ResultAttacker,
  { epoch, subjects }: ResultMessageOf<'result-request'>,
): ResultMessage | undefined {
  const share = (summaries: Summaries, signed = summaries): ResultMessageOf<'result-share'> => ({
    type: 'result-share',
    request: requestId(epoch, subjects),
    summaries,
    signature: sign(attacker, attacker.secretKey, subjects, signed),
  })
  const honest = subjects.map((subject) => {
    const subtree = attacker.subtreeOf(subject)
    return subtree ? { size: subtree.size, digest: subtree.digest } : null
  })
  const responses = {
    withhold: () => undefined,
    decline: () => ({ ...share([]), signature: null }),
    honest: () => share(honest),
    false: () => share(subjects.map(falseSummary)),
    'invalid signature': () => share(honest, subjects.map(falseSummary)),
    'not retained': () => share(subjects.map(() => null)),
    'too short': () => share(honest.slice(1)),
  }
  return responses[attacker.random.pick(RESPONSES)]()
}

/**
 * Requests shares for these subjects, and announces false results for them. The announcement has
 * either the valid signature of too few signers, or enough signers and an invalid signature.
 */
export function attackSubjects(attacker: ResultAttacker, subjects: Subject[]): void {
  const { bls, random, manifest, accomplices } = attacker
  const { epoch, n } = manifest
  attacker.broadcast({ type: 'result-request', epoch, subjects })
  const summaries = subjects.map(falseSummary)
  const signature = bls.aggregate([...accomplices.values()].map((key) => sign(attacker, key, subjects, summaries)))
  const signers = bitmapOf(n, random.upTo(1) === 0 ? accomplices.keys() : manifest.signers.keys())
  if (signature) attacker.broadcast({ type: 'result-certificate', epoch, subjects, summaries, signers, signature })
}

/** Announces a valid certificate again, with its subjects in another order. */
export function relabel(attacker: ResultAttacker, announced: ResultMessageOf<'result-certificate'>): void {
  attacker.broadcast({ ...announced, subjects: [...announced.subjects].reverse() })
}
