/** What the cluster says about one company's sealed values. Nothing here is cached. */

import type { StoredAccount } from '../../app/accounts.js'
import { outcomeOf } from '../../app/failures.js'
import { type Account, accountKey, type Group, issuerKey } from '../../app/keys.js'
import { listingPath, lookUpPath, type Question } from '../../app/sealed/holder-queries.js'
import {
  type Change,
  changesPrefix,
  type Hold,
  holdKey,
  ID_DIGITS,
  MAX_CONFIRMED_CHANGES,
} from '../../app/sealed/records.js'
import { isCompany, type Owner, ownerOf, type Sealed } from '../../app/sealed/references.js'
import { inChunks } from '../../base/collections.js'
import { MusigError } from '../../base/errors.js'
import { sha256OfText } from '../../base/hash.js'
import type { Receipt } from '../../machines/state-machine.js'
import { Refusal } from './refusals.js'

/** Reaches the cluster with the issuer's key. */
export interface ClusterAccess {
  /** Returns a fresh, verified answer, or undefined if the path has none. */
  query(path: string): Promise<unknown>
  submit(payload: object, deps: string[] | 'auto'): Promise<Receipt>
}

/** Only `released` is evidence for destroying a value. A restored cluster does not know the later ones. */
export type Standing = { type: 'held'; hold: Hold } | { type: 'released' } | { type: 'unknown' }

/** An account of this company with its groups, this company, or a partner. */
export type Requester = { name: Owner; groups: readonly Group[] }

/** The path then stays below the 8 KiB that common proxies allow. */
const QUESTIONS_PER_QUERY = 200
export const ENTRIES_PER_PAGE = 180

export class HolderState {
  constructor(
    private readonly cluster: ClusterAccess,
    readonly issuer: string,
  ) {}

  async standings(values: readonly Sealed[]): Promise<Map<Sealed, Standing>> {
    return (await this.#lookUp(values, [])).standings
  }

  /** The one rule of access. Returns the holds of those values that the requester may open. */
  async openable(values: readonly Sealed[], { name, groups }: Requester): Promise<Map<Sealed, Hold>> {
    const isNamed = (sealed: Sealed): Question => `r${idOf(`${sealed} ${name}`)}`
    const ofOthers = isCompany(name) ? [] : values.filter((sealed) => ownerOf(sealed) !== name)
    const { standings, answers } = await this.#lookUp(values, ofOthers.map(isNamed))
    const mayOpen = ({ sealed, others }: Hold) => {
      // A company can act as any of its accounts, so it opens all that it holds.
      if (isCompany(name)) return name === `@${this.issuer}` || name in others
      return name === ownerOf(sealed) || answers.get(isNamed(sealed)) || groups.some((group) => group in others)
    }
    const holds = new Map<Sealed, Hold>()
    for (const [sealed, standing] of standings)
      if (standing.type === 'held' && mayOpen(standing.hold)) holds.set(sealed, standing.hold)
    return holds
  }

  async erasedAmong(owners: readonly Owner[]): Promise<Owner[]> {
    const answers = await this.#ask(owners.map(erasureQuestion))
    return owners.filter((owner) => answers.get(erasureQuestion(owner)) === true)
  }

  async publicKeyOf(issuer: string): Promise<unknown> {
    return (await this.#ask([`i${issuer}`])).get(`i${issuer}`)
  }

  async account(account: Account): Promise<StoredAccount | undefined> {
    return (await this.cluster.query(accountKey(account))) as StoredAccount | undefined
  }

  /** Throws a `Refusal` unless this key is a device of the account. */
  async admit(name: Account, publicKey: string): Promise<Requester> {
    const account = await this.account(name)
    if (!account?.devices.some((device) => device.publicKey === publicKey)) throw new Refusal('signedOut')
    return { name, groups: account.groups }
  }

  /** Returns the next few holds with their names, and none at the end. */
  holdsAfter(name: string): Promise<[string, Hold][]> {
    return this.#list('hold', name, ENTRIES_PER_PAGE)
  }

  /** The same for the queue, whose names have the form `ORIGIN:ID`. */
  changesAfter(name: string): Promise<[string, Change][]> {
    return this.#list('change', name, ENTRIES_PER_PAGE)
  }

  /** Returns the id of the store that the cluster has for this company from now on. */
  async register(store: string, replaces: readonly string[]): Promise<unknown> {
    return this.#submit({ op: 'sealed.register', store, replaces })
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

  async #lookUp(
    values: readonly Sealed[],
    further: readonly Question[],
  ): Promise<{ standings: Map<Sealed, Standing>; answers: Map<Question, unknown> }> {
    const asked = values.map((sealed) => [sealed, `h${idOf(sealed)}`, erasureQuestion(ownerOf(sealed))] as const)
    const answers = await this.#ask([...asked.flatMap(([, ...questions]) => questions), ...further])
    const standings = new Map<Sealed, Standing>()
    for (const [sealed, ofHold, ofOwner] of asked) {
      const hold = answers.get(ofHold) as Hold | null
      if (answers.get(ofOwner) === true) standings.set(sealed, { type: 'released' })
      else if (hold?.sealed !== sealed) standings.set(sealed, { type: 'unknown' })
      else standings.set(sealed, hold.rows === 0 ? { type: 'released' } : { type: 'held', hold })
    }
    return { standings, answers }
  }

  async #ask(all: readonly Question[]): Promise<Map<Question, unknown>> {
    const answers = new Map<Question, unknown>()
    const ask = async (questions: Question[]): Promise<void> => {
      const values = await this.#query(lookUpPath(this.issuer, questions), questions.length)
      if (values) for (const [i, question] of questions.entries()) answers.set(question, values[i])
      else for (const half of inChunks(questions, Math.ceil(questions.length / 2))) await ask(half)
    }
    await Promise.all([...inChunks([...new Set(all)], QUESTIONS_PER_QUERY)].map(ask))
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

function erasureQuestion(owner: Owner): Question {
  return `o${idOf(owner)}`
}

function idOf(text: string): string {
  return sha256OfText(text).slice(0, ID_DIGITS)
}
