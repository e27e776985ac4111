/**
 * Finds the manifests of the epochs that reports and proofs refer to, and numbers their signers. Any
 * signer can start an epoch, and the user's folder may lack a change of the signers. A guessed manifest
 * would then give an index to the wrong signer, so a manifest counts only if the user has it, or if more
 * signers confirm it than may be Byzantine.
 */

import type { Crypto } from '../../base/bls/backend.js'
import { toHex } from '../../base/bytes.js'
import { fromJson } from '../../base/codec.js'
import { getOrAdd } from '../../base/collections.js'
import { present } from '../../base/errors.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { addedSignerOf, stepCodec } from '../../protocol/model/reconfiguration.js'
import { manifestAtEnd } from '../verification/verify-evidence.js'
import type { EvidenceContext, FaultReportSource, Report } from './fault-sources.js'

/** Under retention, a process that keeps polling sees any number of epochs. */
const MAX_CONFIRMED_MANIFESTS = 256

export class KnownEpochs {
  /** The manifests that the user has, latest first. */
  readonly saved: readonly [Manifest, ...Manifest[]]
  readonly #confirmed = new Map<number, Manifest>()
  /** The numbers that the user knows, and those together with the numbers of later signers. */
  readonly #savedNumbers: ReadonlyMap<string, number>
  readonly #numbers: Map<string, number>
  /** The signers of the latest saved manifest that have responded to this poll, each with its epoch. */
  #witnesses: readonly { name: string; epoch: number }[] = []
  /** The questions of this poll, by epoch, so that none is asked twice. */
  readonly #confirmations = new Map<number, Promise<Manifest | undefined>>()
  readonly #chainsFromGenesis = new Map<number, Promise<unknown>>()
  #currentEpoch: number

  constructor(
    private readonly crypto: Crypto,
    { manifest, earlier = [], numbers }: EvidenceContext,
    private readonly nodes: Pick<FaultReportSource<Report>, 'chain'>,
  ) {
    this.saved = [manifest, ...earlier]
    this.#savedNumbers = numbers ?? new Map(manifest.signers.map(({ publicKey }, index) => [toHex(publicKey), index]))
    this.#numbers = new Map(this.#savedNumbers)
    this.#currentEpoch = manifest.epoch
  }

  /** Begins a poll, and tries to confirm the epochs that the nodes are in. */
  async update(reports: readonly Report[]): Promise<void> {
    const [latest] = this.saved
    const members = new Set(this.numbersIn(latest).map((number) => `signer ${number}`))
    this.#witnesses = reports.flatMap(({ name, status }) =>
      status && members.has(name) ? { name, epoch: status.epoch ?? latest.epoch } : [],
    )
    this.#confirmations.clear()
    this.#chainsFromGenesis.clear()
    if (this.#confirmed.size > MAX_CONFIRMED_MANIFESTS) this.#confirmed.clear()
    const reached = this.#witnesses.map(({ epoch }) => epoch).sort((a, b) => b - a)
    this.#currentEpoch = Math.max(latest.epoch, reached[latest.syncByzantineBound] ?? 0)
    await Promise.all(reports.map(({ status }) => this.confirm(status?.epoch ?? this.#currentEpoch)))
  }

  /** The latest epoch that an honest signer is known to have reached. */
  get currentEpoch(): number {
    return this.#currentEpoch
  }

  /** The manifest of `currentEpoch` or, if that is unknown, the latest saved one. */
  get current(): Manifest {
    return this.manifestOf(this.#currentEpoch) ?? this.saved[0]
  }

  /** The numbers of the signers that the user knows, and that are not current signers. */
  get evicted(): number[] {
    const current = new Set(this.numbersIn(this.current))
    return [...this.#savedNumbers.values()].filter((number) => !current.has(number))
  }

  /** Whether the current signers differ from those of the latest saved manifest. */
  get haveSignersChanged(): boolean {
    return String(this.numbersIn(this.current)) !== String(this.numbersIn(this.saved[0]))
  }

  /** Returns the manifest of an epoch, if it is saved or has been confirmed. */
  manifestOf(epoch: number): Manifest | undefined {
    return this.saved.find((manifest) => manifest.epoch === epoch) ?? this.#confirmed.get(epoch)
  }

  /** Returns the numbers of a manifest's signers, by index. */
  numbersIn(manifest: Manifest): number[] {
    return manifest.signers.map((_, index) => this.numberOf(manifest, index))
  }

  /** Returns the number of the signer with this index. */
  numberOf({ signers }: Manifest, index: number): number {
    return this.#numberOfKey(present(signers[index], 'a signer').publicKey)
  }

  /** A signer that the user does not know gets the next number, because its index is another signer's number. */
  #numberOfKey(publicKey: Uint8Array): number {
    return getOrAdd(this.#numbers, toHex(publicKey), () => Math.max(...this.#numbers.values()) + 1)
  }

  /** Like `manifestOf`, but asks the signers about an unknown epoch. */
  async confirm(epoch: number): Promise<Manifest | undefined> {
    return this.manifestOf(epoch) ?? getOrAdd(this.#confirmations, epoch, () => this.#askAbout(epoch))
  }

  async #askAbout(epoch: number): Promise<Manifest | undefined> {
    const trusted = this.saved.find((manifest) => manifest.epoch < epoch)
    const chain = trusted && (await this.#agreedChain(trusted.epoch, epoch))
    if (!trusted || !chain) return undefined
    const manifest = manifestAtEnd(this.crypto, trusted, chain, epoch)
    if (typeof manifest === 'string') return undefined
    // A folder numbers new signers in the order of their admission too.
    for (const entry of chain) {
      const added = addedSignerOf(fromJson(stepCodec, (entry as { step: unknown }).step))
      if (added) this.#numberOfKey(added.publicKey)
    }
    this.#confirmed.set(epoch, manifest)
    return manifest
  }

  /**
   * Returns the chain that more signers give than may be Byzantine. The approvals in a chain are not
   * enough, because it may be cut short, or have a step that was never ordered. The signers must also
   * outnumber those that give another chain, because a cluster that has grown tolerates more liars than
   * the saved manifest says.
   */
  #agreedChain(after: number, until: number): Promise<unknown[] | undefined> {
    const maxByzantine = this.saved[0].syncByzantineBound
    const asked = this.#witnesses.filter(({ epoch }) => epoch >= until)
    if (asked.length <= maxByzantine) return Promise.resolve(undefined)
    const answers = new Map<string, { chain: unknown[]; count: number }>()
    let possibleAnswers = asked.length
    return firstResult(asked, async ({ name }) => {
      const chain = await this.nodes.chain?.(name, until, after)
      if (Array.isArray(chain)) getOrAdd(answers, JSON.stringify(chain), () => ({ chain, count: 0 })).count++
      else possibleAnswers--
      return [...answers.values()].find(({ count }) => count > maxByzantine && 2 * count > possibleAnswers)?.chain
    })
  }

  /** Returns a chain that leads from the genesis manifest to this one, if a signer delivers it. */
  async chainFromGenesis({ epoch, manifestId }: Manifest): Promise<unknown> {
    const genesis = this.manifestOf(0)
    if (!genesis) return undefined
    let isFound = false
    const ask = async ({ name }: { name: string }): Promise<unknown> => {
      const chain = await this.nodes.chain?.(name, epoch, 0)
      if (isFound) return undefined
      const end = manifestAtEnd(this.crypto, genesis, chain, epoch)
      isFound = typeof end !== 'string' && end.manifestId === manifestId
      return isFound ? chain : undefined
    }
    return getOrAdd(this.#chainsFromGenesis, epoch, () => firstResult(this.#witnesses, ask))
  }
}

/** Asks all nodes at once, and returns the first result that is not undefined, so that no slow node delays it. */
function firstResult<N, T>(nodes: readonly N[], ask: (node: N) => Promise<T | undefined>): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const asking = nodes.map(async (node) => {
      const result = await ask(node)
      if (result !== undefined) resolve(result)
    })
    Promise.all(asking).then(() => resolve(undefined), reject)
  })
}
