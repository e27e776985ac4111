/**
 * A company's server as the holder of sealed values (building/sealed-values.md). It decides each request from
 * fresh, verified state, so a restored store revives no rights.
 */
import { randomBytes } from 'node:crypto'
import { MusigError } from '../../../base/errors.js'
import { Refusal } from '../../client/sealed/refusals.js'
import type { Addressee } from '../../client/sealed/requests.js'
import {
  type Delivery,
  type Discloser,
  type Envelope,
  type SealedTransport,
  type Sealer,
  sealerOf,
} from '../../client/sealed/sealer.js'
import type { Account } from '../../machine/keys.js'
import type { HoldSummary } from '../../machine/sealed/holder-queries.js'
import { isCompany, ownerOf, type Sealed } from '../../machine/sealed/references.js'
import { type ClusterAccess, HolderState, type Requester } from './holder-state.js'
import { KeptValues } from './kept-values.js'
import { Partners } from './partners.js'
import { Pseudonyms } from './pseudonyms.js'
import { Reconciler } from './reconciler.js'
import type { SealedStore } from './store.js'
import { type SealedStatus, Upkeep } from './upkeep.js'

/** How a company's server keeps sealed values. */
export interface SealedOptions {
  store: SealedStore
  /** Where the other issuers call `respond`, as in `{ south: 'https://south.example/musig' }`. */
  partners?: Readonly<Record<string, string>> | undefined
  /** The quota of each of this company's accounts; 256 MiB by default. A value counts as at least 4 KiB. */
  accountBytes?: number | undefined
  /** The quota for the copies of each partner's values; 16 GiB by default. */
  partnerBytes?: number | undefined
  /** The ids of lost stores that this one replaces, and of lost clusters whose state this one continues. */
  replaces?: readonly string[] | undefined
  /** Gets the problems of the status when they change, at most once a minute; by default they become process warnings. */
  onWarning?: ((message: string) => unknown) | undefined
}

/** Seals and opens as a company, and looks after its store. */
export interface CompanySealer extends Sealer, Discloser {
  status(): SealedStatus
  /** Erases and copies what is due, as the server does every few seconds. `audit` compares all values. */
  sync(options?: { audit?: boolean }): Promise<SealedStatus>
  /** Permanently destroys the values that no row has ever had, and returns their number. */
  purge(options: { olderThanMs: number }): Promise<number>
}

export interface HolderParts extends Addressee {
  forLogins: ClusterAccess
  forRequests: ClusterAccess
  /** It has its own quota at the signers, so that no flood of requests can delay an erasure. */
  forUpkeep: ClusterAccess
  transports: ReadonlyMap<string, SealedTransport>
}

/** A server that cannot register its store would otherwise send a transaction for each request. */
const START_PAUSE_MS = 2_000

/** Only a restart ends this refusal. */
class WrongStore extends MusigError {}

export class Holder {
  readonly state: HolderState
  readonly upkeep: Upkeep
  readonly sealer: CompanySealer
  readonly #kept: KeptValues
  readonly #partners: Partners
  readonly #pseudonyms: Pseudonyms
  readonly #reconciler: Reconciler
  readonly #accountBytes: number
  #start: { done: Promise<void>; retryAt: number } | undefined
  /** What the store has returned to its last probe. */
  #instance: string | undefined

  constructor(
    readonly parts: HolderParts,
    private readonly options: SealedOptions,
  ) {
    const { issuer, forLogins, forRequests, forUpkeep, transports } = parts
    const { store, accountBytes = 256 * 2 ** 20, partnerBytes = 16 * 2 ** 30 } = options
    this.#accountBytes = validAmount(accountBytes, 'accountBytes')
    this.state = new HolderState(forRequests, issuer)
    this.#kept = new KeptValues(store)
    this.#partners = new Partners(issuer, transports, this.#kept, validAmount(partnerBytes, 'partnerBytes'))
    const upkeepState = new HolderState(forUpkeep, issuer)
    this.#pseudonyms = new Pseudonyms(store, forLogins, upkeepState)
    this.#reconciler = new Reconciler(upkeepState, this.#kept, this.#partners, this.#pseudonyms)
    this.upkeep = new Upkeep(this, this.#reconciler, this.#partners)
    this.sealer = {
      ...sealerOf(`@${issuer}`, {
        put: (sealed, envelope) => this.put(sealed, { bytes: envelope.length, chunks: [envelope] }),
        get: (values) => this.#openAsCompany(values),
      }),
      status: () => this.upkeep.status(),
      sync: (scope) => this.upkeep.runAll(scope),
      purge: async ({ olderThanMs }) => {
        await this.ready()
        return this.#reconciler.purge(Date.now() - validAmount(olderThanMs, 'olderThanMs'))
      },
    }
  }

  /** Resolves once the store and the cluster have recognized each other. */
  ready(): Promise<void> {
    if (this.#start && performance.now() < this.#start.retryAt) return this.#start.done
    const start = { done: this.#openStore(), retryAt: Number.POSITIVE_INFINITY }
    start.done.catch((error) => {
      // The right label can be the first file of a restore, and customers would then get new accounts.
      if (error instanceof WrongStore) return
      start.retryAt = performance.now() + START_PAUSE_MS
    })
    this.#start = start
    return start.done
  }

  /** Throws unless the store accepts a write. Returns whether it may have lost writes since the last probe. */
  async probeStore(): Promise<boolean> {
    const previous = this.#instance
    this.#instance = await this.#kept.probe(this.parts.issuer)
    if (previous === undefined || previous === this.#instance) return false
    // Another store can have taken its place, so the label must be checked again.
    this.#start = undefined
    await this.ready()
    return true
  }

  /** Throws a `Refusal` unless this key is a device of the account. */
  async admit(account: Account, publicKey: string): Promise<void> {
    await this.ready()
    await this.state.admit(account, publicKey)
  }

  /** Stores a value of this company, or of one of its accounts. */
  async put(sealed: Sealed, envelope: Envelope): Promise<void> {
    await this.ready()
    const name = ownerOf(sealed)
    await this.#kept.put(sealed, envelope, isCompany(name) ? undefined : { name, bytes: this.#accountBytes })
  }

  /** Resolves once it has decided what the requester may open. */
  async open(values: readonly Sealed[], requester: Requester): Promise<AsyncIterable<Delivery>> {
    await this.ready()
    // Two holders that both lack a value must not ask each other in a circle.
    const mayCopy = requester.name.endsWith(`@${this.parts.issuer}`)
    return this.#deliver(values, await this.state.openable(values, requester), mayCopy)
  }

  /** Returns a person's account, which is new if the last one was erased. */
  async accountOf(identity: string, former: Account | undefined): Promise<Account> {
    await this.ready()
    return this.#pseudonyms.accountOf(identity, former)
  }

  async *#openAsCompany(values: readonly Sealed[]): AsyncIterable<Delivery> {
    yield* await this.open(values, { name: `@${this.parts.issuer}` })
  }

  async *#deliver(
    values: readonly Sealed[],
    holds: Map<Sealed, HoldSummary>,
    mayCopy: boolean,
  ): AsyncIterable<Delivery> {
    for (const sealed of values) if (!holds.has(sealed)) yield [sealed, new Refusal('notFound')]
    for await (const found of this.#kept.intact([...holds.keys()])) if (holds.delete(found[0])) yield found
    for (const sealed of holds.keys()) this.#reconciler.missing.add(sealed)
    if (holds.size === 0) return
    // A copy that cannot be read now must not count as absent, or a back end would give up on a valid value.
    const damaged = await this.options.store.heads([...holds.keys()])
    // The copy is stored first, so that what a company has seen cannot be withheld from it later.
    if (mayCopy)
      for await (const { sealed, isAbsent } of this.#partners.copyForReader([...holds.values()])) {
        for await (const found of this.#kept.intact([sealed])) {
          this.#reconciler.missing.delete(sealed)
          holds.delete(sealed)
          yield found
        }
        if (isAbsent && !damaged.has(sealed) && holds.delete(sealed)) yield [sealed, new Refusal('absent')]
      }
    for (const sealed of holds.keys()) yield [sealed, new Refusal(damaged.has(sealed) ? 'damaged' : 'missing')]
  }

  async #openStore(): Promise<void> {
    const { clusterId, issuer } = this.parts
    const { store, replaces = [] } = this.options
    const label = await store.open({ clusterId, issuer, id: randomBytes(8).toString('hex') })
    if (label.issuer !== issuer)
      throw new MusigError('BAD_INPUT', `the store belongs to the issuer ${label.issuer}; give ${issuer} its own`)
    // The tombstones of a cluster that was forked for a test would destroy the original's values.
    if (label.clusterId !== clusterId && !replaces.includes(label.clusterId))
      throw new MusigError(
        'BAD_INPUT',
        `the store belongs to another cluster; if that one is lost and this one continues its state, add “${label.clusterId}” to the option replaces`,
      )
    // With an empty folder in the place of a volume, every customer would get a new account.
    const registered = await this.state.register(label.id, replaces)
    if (registered !== label.id)
      throw new WrongStore(
        'BAD_INPUT',
        `the cluster knows another store of ${issuer}; stop the server, and start it with that store or its complete backup, or if both are lost, add “${registered}” to the option replaces`,
      )
    if (label.clusterId !== clusterId) await store.relabel({ ...label, clusterId })
  }
}

function validAmount(amount: number, name: string): number {
  if (typeof amount === 'number' && amount >= 0) return amount
  throw new MusigError('BAD_INPUT', `${name} must be a number from 0, not ${amount}`)
}
