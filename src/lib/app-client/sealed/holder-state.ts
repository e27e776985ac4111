/** What the cluster says about one company's sealed values. Nothing here is cached. */

import type { StoredAccount } from '../../app/accounts.js'
import { outcomeOf } from '../../app/failures.js'
import { type Account, type Group, issuerKey, issuerOf } from '../../app/keys.js'
import {
  accountQuestion,
  type HoldSummary,
  listingPath,
  lookUpPath,
  type Question,
} from '../../app/sealed/holder-queries.js'
import {
  type Change,
  changesPrefix,
  holdKey,
  ID_DIGITS,
  MAX_CONFIRMED_CHANGES,
  storeKey,
} from '../../app/sealed/records.js'
import { isCompany, type Owner, ownerOf, type Sealed } from '../../app/sealed/references.js'
import { inChunks } from '../../base/collections.js'
import { MusigError } from '../../base/errors.js'
import { sha256OfText } from '../../base/hash.js'
import type { Receipt } from '../../machines/state-machine.js'
import { Refusal } from './refusals.js'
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

export const ENTRIES_PER_PAGE = 180

export class HolderState {
  readonly #lookUps = new SharedLookUps((questions) => this.#read(questions))

  constructor(
    private readonly cluster: ClusterAccess,
    readonly issuer: string,
  ) {}

  async standings(values: readonly Sealed[]): Promise<Map<Sealed, Standing>> {
    return (await this.#lookUp(`@${this.issuer}`, values, [])).standings
  }

  /** The one rule of access. Returns the holds of those values that the requester may open. */
  async openable(values: readonly Sealed[], requester: Requester): Promise<Map<Sealed, HoldSummary>> {
    const { name } = requester
    const isNamed = (sealed: Sealed): Question => `r${idOf(`${sealed} ${name}`)}`
    const ofOthers = isCompany(name) ? [] : values.filter((sealed) => ownerOf(sealed) !== name)
    // An earlier admission is not enough, because a caller can hold back its list until it has lost a group.
    const { standings, answers } = await this.#lookUp(name, values, [identityQuestion(name), ...ofOthers.map(isNamed)])
    const groups = this.#groupsOf(requester, answers)
    const mayOpen = ({ sealed, others }: HoldSummary) => {
      // A company can act as any of its accounts, so it opens all that it holds.
      if (isCompany(name)) return name === `@${this.issuer}` || others.includes(name)
      return name === ownerOf(sealed) || answers.get(isNamed(sealed)) || groups.some((group) => others.includes(group))
    }
    const holds = new Map<Sealed, HoldSummary>()
    for (const [sealed, standing] of standings)
      if (standing.type === 'held' && mayOpen(standing.hold)) holds.set(sealed, standing.hold)
    return holds
  }

  async erasedAmong(owners: readonly Owner[]): Promise<Owner[]> {
    const answers = await this.#lookUps.ask(`@${this.issuer}`, owners.map(erasureQuestion))
    return owners.filter((owner) => answers.get(erasureQuestion(owner)) === true)
  }

  async publicKeyOf(issuer: string): Promise<unknown> {
    return (await this.#lookUps.ask(`@${issuer}`, [`i${issuer}`])).get(`i${issuer}`)
  }

  /** Throws a `Refusal` unless this key is a device of the account. */
  async admit(name: Account, publicKey: string): Promise<void> {
    this.#groupsOf({ name, publicKey }, await this.#lookUps.ask(name, [identityQuestion(name)]))
  }

  /** Returns the next few holds with their names, and none at the end. */
  holdsAfter(name: string): Promise<[string, HoldSummary][]> {
    return this.#list('hold', name, ENTRIES_PER_PAGE)
  }

  /** The same for the queue, whose names have the form `ORIGIN:ID`. */
  changesAfter(name: string): Promise<[string, Change][]> {
    return this.#list('change', name, ENTRIES_PER_PAGE)
  }

  /** Returns the id of the store that the cluster has for this company from now on. */
  async register(store: string, replaces: readonly string[]): Promise<unknown> {
    try {
      return await this.#submit({ op: 'sealed.register', store, replaces })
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

  async #lookUp(
    caller: Owner,
    values: readonly Sealed[],
    further: readonly Question[],
  ): Promise<{ standings: Map<Sealed, Standing>; answers: Answers }> {
    const asked = values.map((sealed) => [sealed, `h${idOf(sealed)}`, erasureQuestion(ownerOf(sealed))] as const)
    const answers = await this.#lookUps.ask(caller, [...asked.flatMap(([, ...questions]) => questions), ...further])
    const standings = new Map<Sealed, Standing>()
    for (const [sealed, ofHold, ofOwner] of asked) {
      const hold = answers.get(ofHold) as HoldSummary | null
      if (answers.get(ofOwner) === true) standings.set(sealed, { type: 'released' })
      else if (hold?.sealed !== sealed) standings.set(sealed, { type: 'unknown' })
      else standings.set(sealed, hold.hasRows === false ? { type: 'released' } : { type: 'held', hold })
    }
    return { standings, answers }
  }

  async #read(all: Question[]): Promise<Answers> {
    const answers = new Map<Question, unknown>()
    const ask = async (questions: Question[]): Promise<void> => {
      const values = await this.#query(lookUpPath(this.issuer, questions), questions.length)
      if (values) for (const [i, question] of questions.entries()) answers.set(question, values[i])
      else for (const half of inChunks(questions, Math.ceil(questions.length / 2))) await ask(half)
    }
    await ask(all)
    return answers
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

function identityQuestion(name: Owner): Question {
  return isCompany(name) ? `i${issuerOf(name)}` : accountQuestion(name)
}

function erasureQuestion(owner: Owner): Question {
  return `o${idOf(owner)}`
}

function idOf(text: string): string {
  return sha256OfText(text).slice(0, ID_DIGITS)
}
