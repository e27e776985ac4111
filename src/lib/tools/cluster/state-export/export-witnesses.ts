/**
 * Asks the signers whether an export is a recent state of their cluster (protocol/execution.md,
 * *Confirming an export*).
 */
import { toHex } from '../../../base/bytes.js'
import { fromJson, id, nullable, object, oneOf, text, uint } from '../../../base/codec.js'
import { MusigError } from '../../../base/errors.js'
import type { Client } from '../../../client/client.js'
import type { StateDigestResponse } from '../../../protocol/contract/state.js'
import type { ExportedState, ExportHeader } from '../../../protocol/contract/state-export.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import { resultThreshold } from '../../../protocol/results/proof.js'
import type { SignerRecord } from '../cluster-folder.js'

const reportCodec = object({
  at: oneOf(['cursor', 'current', 'stale']),
  machine: text(128, 1),
  digest: nullable(id),
  batches: uint(),
})

/** What the signers say about an export. */
export interface Testimony {
  confirming: number[]
  contradicting: number[]
  /** Whether enough of the confirming signers had caught up before the export. */
  isCurrent: boolean
}

export class ExportWitnesses {
  /** How many signers must confirm an export, so that one of them is honest. */
  readonly needed: number
  /** What each signer reported before the export. */
  readonly #before = new Map<number, StateDigestResponse>()

  constructor(
    private readonly client: Client,
    private readonly manifest: Manifest,
  ) {
    this.needed = resultThreshold(manifest)
  }

  /** Makes the signers of the manifest record their states, and returns those that respond. */
  async prepare(signers: readonly Pick<SignerRecord, 'index' | 'publicKey'>[]): Promise<number[]> {
    const keys = new Set(this.manifest.signers.map(({ publicKey }) => toHex(publicKey)))
    const current = signers.filter(({ publicKey }) => keys.has(toHex(publicKey)))
    const reports = await Promise.all(current.map(async ({ index }) => ({ index, report: await this.#ask(index) })))
    for (const { index, report } of reports) if (report) this.#before.set(index, report)
    return [...this.#before.keys()]
  }

  /** Asks about an export that was requested after `prepare`. */
  async examine({ header, cursor }: ExportedState): Promise<Testimony> {
    const verdicts = await Promise.all(
      [...this.#before].map(async ([signer, before]) => {
        if (isSameState(before, header)) return { signer, before, verdict: 'confirms' }
        // The cursor may be malformed, which must not silence the witness.
        const atCursor = cursor === undefined ? undefined : await this.#ask(signer, cursor)
        return { signer, before, verdict: judge(header, before, atCursor ?? (await this.#ask(signer))) }
      }),
    )
    const confirming = verdicts.filter(({ verdict }) => verdict === 'confirms')
    return {
      confirming: confirming.map(({ signer }) => signer),
      contradicting: verdicts.filter(({ verdict }) => verdict === 'contradicts').map(({ signer }) => signer),
      isCurrent: confirming.filter(({ before }) => before.at !== 'stale').length >= this.needed,
    }
  }

  async #ask(from: number, cursor?: string): Promise<StateDigestResponse | undefined> {
    try {
      const { at, machine, digest, batches } = await this.client.stateDigest({ from, cursor })
      const report = fromJson(reportCodec, { at, machine, digest, batches }, 'report')
      // Zeros stand for a digest that the state machine has failed to compute.
      return /^0+$/.test(report.digest ?? '') ? { ...report, digest: null } : report
    } catch (error) {
      if (error instanceof MusigError) return undefined
      throw error
    }
  }
}

function isSameState(report: StateDigestResponse, { machine, digest }: ExportHeader): boolean {
  return report.digest === digest && report.machine === machine
}

/** Judges an export by a signer's reports from before and after it. */
function judge(
  header: ExportHeader,
  before: StateDigestResponse,
  after: StateDigestResponse | undefined,
): 'confirms' | 'contradicts' | 'unknown' {
  const { batches, isCurrent } = header.source
  if (isCurrent && batches < before.batches) return 'contradicts'
  if (!after?.digest) return 'unknown'
  // A true state that lacks what the signer had executed before the export is an outdated one.
  if (isSameState(after, header)) return after.batches >= before.batches ? 'confirms' : 'unknown'
  if (after.at === 'cursor') return 'contradicts'
  // A signer that has caught up has every batch of a true export.
  if (after.at === 'current') return batches >= after.batches ? 'contradicts' : 'unknown'
  return batches === before.batches && batches === after.batches ? 'contradicts' : 'unknown'
}
