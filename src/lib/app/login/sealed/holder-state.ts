/** What the cluster says about one company's sealed values. Nothing here is cached. */

import { inChunks } from '../../../base/collections.js'
import { MusigError } from '../../../base/errors.js'
import { sha256OfText } from '../../../base/hash.js'
import type { Receipt } from '../../../protocol/machines/state-machine.js'
import { Refusal } from '../../client/sealed/refusals.js'
import type { StoredAccount } from '../../machine/accounts.js'
import { outcomeOf } from '../../machine/failures.js'
import { type Account, accountsPrefix, type Group, issuerKey, issuerOf } from '../../machine/keys.js'
import {
  accountQuestion,
  type HoldSummary,
  listingPath,
  lookUpPath,
  type Question,
} from '../../machine/sealed/holder-queries.js'
import {
  type Change,
  changesPrefix,
  holdKey,
  ID_DIGITS,
  MAX_CONFIRMED_CHANGES,
  REGISTER_OPERATION,
  storeKey,
} from '../../machine/sealed/records.js'
import { isCompany, type Owner, ownerOf, type Sealed } from '../../machine/sealed/references.js'
import { type Answers, SharedLookUps } from './shared-look-ups.js'

/** Reaches the cluster with the issuer's key. */
export interface ClusterAccess {
  /** Returns a fresh, verified answer, or undefined if the path has none. */
  query(path: string): Promise<unknown>
  submit(payload: object, deps: string[] | 'auto'): Promise<Receipt>
}

/** Only `released` is evidence for destroying a value. A restored cluster does not know the later ones. */
export type Standing = { type: 'held'; hold: HoldSummary } | { type: 'released' } | { type: 'unknown' }

/** An account of this company or a partner, with the key that has signed its request, or this company itself. */
export type Requester = { name: Owner; publicKey?: string }

type AccountsPage = { entries: { key: string; value: StoredAccount }[]; next: string | null }

export const ENTRIES_PER_PAGE = 180

export class HolderState {
  readonly #lookUps = new SharedLookUps((questions, lookUps) =>
    this.#query(lookUpPath(this.issuer, questions), lookUps),
  )

  constructor(
    private readonly cluster: ClusterAccess,
    readonly issuer: string,
  ) {}

  async standings(values: readonly Sealed[]): Promise<Map<Sealed, Standing>> {
    const answers = await this.#lookUps.ask(`@${this.issuer}`, values.map(standingQuestions))
    return new Map(values.map((sealed, i) => [sealed, standingOf(sealed, answers[i] as Answers)]))
  }

  /** The one rule of access. Returns the holds of those values that the requester may open. */
  async openable(values: readonly Sealed[], requester: Requester): Promise<Map<Sealed, HoldSummary>> {
    const { name } = requester
    const isNamed = (sealed: Sealed): Question => `r${idOf(`${sealed} ${name}`)}`
    // With the groups of one moment and the hold of another, a caller could open what it was never allowed to.
    const lookUps = values.map((sealed) => [
      identityQuestion(name),
      ...standingQuestions(sealed),
      ...(isCompany(name) || name === ownerOf(sealed) ? [] : [isNamed(sealed)]),
    ])
    const mayOpen = ({ sealed, others }: HoldSummary, groups: readonly Group[], answers: Answers) => {
      // A company can act as any of its accounts, so it opens all that it holds.
      if (isCompany(name)) return name === `@${this.issuer}` || others.includes(name)
      return name === ownerOf(sealed) || answers.get(isNamed(sealed)) || groups.some((group) => others.includes(group))
    }
    const holds = new Map<Sealed, HoldSummary>()
    for (const [i, answers] of (await this.#lookUps.ask(name, lookUps)).entries()) {
      const groups = this.#groupsOf(requester, answers)
      const standing = standingOf(values[i] as Sealed, answers)
      if (standing.type === 'held' && mayOpen(standing.hold, groups, answers))
        holds.set(standing.hold.sealed, standing.hold)
    }
    return holds
  }

  async erasedAmong(owners: readonly Owner[]): Promise<Owner[]> {
    const answers = await this.#lookUps.ask(
      `@${this.issuer}`,
      owners.map((owner) => [erasureQuestion(owner)]),
    )
    return owners.filter((owner, i) => answers[i]?.get(erasureQuestion(owner)) === true)
  }

  async publicKeyOf(issuer: string): Promise<unknown> {
    const [answers] = await this.#lookUps.ask(`@${issuer}`, [[`i${issuer}`]])
    return answers?.get(`i${issuer}`)
  }

  /** Throws a `Refusal` unless this key is a device of the account. */
  async admit(name: Account, publicKey: string): Promise<void> {
    const [answers] = await this.#lookUps.ask(name, [[identityQuestion(name)]])
    this.#groupsOf({ name, publicKey }, answers as Answers)
  }

  /** Returns the next few holds with their names, and none at the end. */
  holdsAfter(name: string): Promise<[string, HoldSummary][]> {
    return this.#list('hold', name, ENTRIES_PER_PAGE)
  }

  /** The same for the queue, whose names have the form `ORIGIN:ID`. */
  changesAfter(name: string): Promise<[string, Change][]> {
    return this.#list('change', name, ENTRIES_PER_PAGE)
  }

  /** Yields the pages of the accounts that somebody has signed in to, or that are banned, unless they are erased. */
  async *enrolledAccounts(): AsyncIterable<Account[]> {
    const prefix = accountsPrefix(this.issuer)
    const isEnrolled = ({ devices, isBanned, isErased, signedOutAtMs }: StoredAccount) =>
      !isErased && (devices.length > 0 || isBanned || signedOutAtMs > 0)
    for (let path: string | null = `${prefix}*`; path !== null; ) {
      const { entries, next } = (await this.cluster.query(path)) as AccountsPage
      const enrolled = entries.filter(({ value }) => isEnrolled(value))
      yield enrolled.map(({ key }): Account => `${key.slice(prefix.length)}@${this.issuer}`)
      path = next
    }
  }

  /** Returns the id of the store that the cluster has for this company from now on. */
  async register(store: string, replaces: readonly string[]): Promise<unknown> {
    try {
      return await this.#submit({ op: REGISTER_OPERATION, store, replaces })
    } catch (error) {
      if (!(error instanceof MusigError) || error.code !== 'UNSUPPORTED') throw error
      // After going back to a file without sealed values, customers still need their pseudonyms to sign in.
      if ((await this.cluster.query(storeKey(this.issuer)).catch(() => undefined)) !== store) throw error
      return store
    }
  }

  /** Removes these changes from the queue, unless later ones have replaced them. */
  async confirm(changes: readonly [string, Change][]): Promise<void> {
    for (const some of inChunks(changes, MAX_CONFIRMED_CHANGES)) {
      const versions = Object.fromEntries(some.map(([name, { version }]) => [name, version]))
      const keys = some.map(([name]) => changesPrefix(this.issuer) + name)
      await this.#submit({ op: 'sealed.confirm', versions }, keys)
    }
  }

  /** Releases those of the values that still have no hold. */
  async abandon(all: readonly Sealed[]): Promise<void> {
    for (const values of inChunks(all, MAX_CONFIRMED_CHANGES)) {
      const keys = values.map((sealed) => holdKey(this.issuer, idOf(sealed)))
      await this.#submit({ op: 'sealed.abandon', values }, keys)
    }
  }

  /** Throws a `Refusal` unless the key is the requester's. */
  #groupsOf({ name, publicKey }: Requester, answers: Answers): readonly Group[] {
    const identity = answers.get(identityQuestion(name))
    if (isCompany(name)) {
      if (name !== `@${this.issuer}` && identity !== publicKey) throw new Refusal('noPartner')
      return []
    }
    const account = identity as StoredAccount | null
    if (!account?.devices.some((device) => device.publicKey === publicKey)) throw new Refusal('signedOut')
    return account.groups
  }

  async #list<Value>(kind: 'hold' | 'change', after: string, limit: number): Promise<[string, Value][]> {
    const entries = await this.#query(listingPath(this.issuer, kind, limit, after), limit)
    return (entries as [string, Value][] | undefined) ?? this.#list(kind, after, Math.ceil(limit / 2))
  }

  /** Returns undefined if so many entries exceed the query's steps, so that large holds cannot block the rest. */
  async #query(path: string, entries: number): Promise<unknown[] | undefined> {
    try {
      const answer = await this.cluster.query(path)
      if (Array.isArray(answer)) return answer
    } catch (error) {
      if (entries > 1 && error instanceof MusigError && error.code === 'MACHINE_FAILED') return undefined
      throw error
    }
    throw outdatedApplication()
  }

  async #submit(payload: { op: string; [field: string]: unknown }, keys?: string[]): Promise<unknown> {
    const { issuer } = this
    const outcome = outcomeOf(
      await this.cluster.submit({ ...payload, issuer }, keys?.concat(issuerKey(issuer)) ?? 'auto'),
    )
    if (outcome.ok) return outcome.result
    if (outcome.code === 'UNKNOWN_OPERATION') throw outdatedApplication()
    throw new MusigError('REJECTED', `${payload.op} has failed: ${outcome.message}`)
  }
}

function outdatedApplication(): MusigError {
  return new MusigError(
    'UNSUPPORTED',
    'the cluster’s application knows no sealed values; bundle it with this version of musig-paxos, and upgrade the cluster',
  )
}

function standingQuestions(sealed: Sealed): [ofHold: Question, ofOwner: Question] {
  return [`h${idOf(sealed)}`, erasureQuestion(ownerOf(sealed))]
}

function standingOf(sealed: Sealed, answers: Answers): Standing {
  const [ofHold, ofOwner] = standingQuestions(sealed)
  if (answers.get(ofOwner) === true) return { type: 'released' }
  const hold = answers.get(ofHold) as HoldSummary | null
  if (hold?.sealed !== sealed) return { type: 'unknown' }
  return hold.hasRows === false ? { type: 'released' } : { type: 'held', hold }
}

function identityQuestion(name: Owner): Question {
  return isCompany(name) ? `i${issuerOf(name)}` : accountQuestion(name)
}

function erasureQuestion(owner: Owner): Question {
  return `o${idOf(owner)}`
}

function idOf(text: string): string {
  return sha256OfText(text).slice(0, ID_DIGITS)
}
