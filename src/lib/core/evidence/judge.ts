/**
 * Judges contradictions (protocol/evidence.md): verifies the signatures of each part once, judges
 * evidence with the manifest alone, and reports it. Knows which signers have a proved fault, which
 * faults were reported, and which senders are ignored.
 */
import { membersOf } from '../../base/bitmap.js'
import type { Id } from '../../base/bytes.js'
import { getOrAdd } from '../../base/collections.js'
import type { Context } from '../context.js'
import { type Evidence, verifyEvidence } from '../model/evidence.js'
import { LIMITS } from '../model/limits.js'
import { isSoundPart } from '../model/signed-parts.js'
import type { Held } from './observed.js'

export class Judge {
  /** Batches for which evidence was reported already, by signer and kind. */
  readonly #told = new Map<string, Set<string>>()
  /** How many unsound parts each signer has sent. */
  readonly #unsound = new Map<number, number>()

  /** `proved`: called with the first proof against a signer; `isTold`: another one sent it. */
  constructor(
    private readonly ctx: Context,
    private readonly proved: (evidence: Evidence, isTold: boolean) => void,
  ) {}

  /** Whether a signer is listened to: it has not sent too many unsound parts. */
  isHeeded(from: number): boolean {
    return (this.#unsound.get(from) ?? 0) < LIMITS.unsoundParts
  }

  /** Counts something unsound against its sender. */
  blame(from: number): void {
    this.#unsound.set(from, (this.#unsound.get(from) ?? 0) + 1)
  }

  /**
   * Whether the signatures of a part hold. An unsound part counts against its sender, and is never
   * verified again.
   */
  isSound(held: Held): boolean {
    if (held.isSound !== undefined) return held.isSound
    const [signer = -1] = membersOf(held.signers)
    held.isSound = isSoundPart(this.ctx.crypto, this.ctx.manifest, held.part, signer)
    if (!held.isSound) {
      held.signers = new Uint8Array(held.signers.length)
      this.blame(held.from)
    }
    return held.isSound
  }

  /**
   * Whether nothing new can be reported of this contradiction: for each of these signers it was
   * reported, or enough others were.
   */
  isTold(kind: Evidence['type'], batchIds: readonly Id[], signers: readonly number[]): boolean {
    return signers.every((signer) => {
      const told = this.#told.get(`${signer} ${kind}`)
      return told !== undefined && (told.has(batchIds.join()) || told.size >= LIMITS.proofsOfAKind)
    })
  }

  /** Whether evidence holds in an earlier epoch. Then it is sound, and is not reported. */
  #heldBefore(evidence: Evidence): boolean {
    const { crypto, journal } = this.ctx
    return journal.epochs.changes.some((_, i) => {
      const before = journal.epochs.manifestOf(this.ctx.manifest.epoch - 1 - i)
      return before !== undefined && verifyEvidence(crypto, before, evidence).type === 'guilty'
    })
  }

  /** Reports evidence once, and returns whether it holds. `isTold`: another signer sent it. */
  accuse(evidence: Evidence, isTold = false): boolean {
    const { crypto, manifest, guilty } = this.ctx
    const judgement = verifyEvidence(crypto, manifest, evidence)
    if (judgement.type === 'fault') return this.#heldBefore(evidence)
    const { signers, batchIds } = judgement
    if (this.isTold(evidence.type, batchIds, signers)) return true
    for (const signer of signers)
      getOrAdd(this.#told, `${signer} ${evidence.type}`, () => new Set()).add(batchIds.join())
    this.ctx.effect({ type: 'accuse', evidence })
    const isFirst = signers.some((signer) => !guilty.has(signer))
    for (const signer of signers) guilty.add(signer)
    if (isFirst) this.proved(evidence, isTold)
    return true
  }
}
