/** The test kit with the types and the accounts of an application (building/testing.md). */

import type { Sealer } from '../../app/client/sealed/sealer.js'
import type {
  CollectionName,
  EventLogName,
  EventOf,
  InputOf,
  KeyOf,
  KeyStartOf,
  OperationName,
  OutcomeOf,
  RangeOf,
  RowOf,
  Use,
} from '../../app/machine/app-types.js'
import type { App } from '../../app/machine/define-app.js'
import {
  checkEventNumber,
  type EventCount,
  type EventRow,
  eventRowKey,
  eventsAfter,
  type NumberedEvent,
  positionProblem,
} from '../../app/machine/event-rows.js'
import { expectedKeysOf } from '../../app/machine/expected-keys.js'
import type { Outcome } from '../../app/machine/failures.js'
import {
  type Account,
  collectionOf,
  issuerOf,
  LAYOUT_PATH,
  type Layout,
  type Page,
  type Scope,
  storedKey,
} from '../../app/machine/keys.js'
import { explainMissingList, pagePath } from '../../app/machine/pages.js'
import { outcomeFor, payloadOf } from '../../app/machine/payloads.js'
import { asTyped } from '../../app/machine/stored-form.js'
import { MusigError } from '../../base/errors.js'
import { recordedTimeOf } from '../../base/timed-receipt.js'
import { PLACEHOLDER_KEY } from '../../protocol/contract/dry-run.js'
import { grantsKeysOf, mayRead } from '../../protocol/machines/grants.js'
import type { Receipt } from '../../protocol/machines/state-machine.js'
import { findRevealedValues, partsOf } from './revealed-values.js'
import { publicKeyOf } from './starting-state.js'
import { TestKit, type TestKitOptions } from './test-kit.js'
import { TestSealers } from './test-sealers.js'

/** How a test of an application starts. */
export interface AppTestKitOptions extends TestKitOptions {
  /** The tables, indexes and timers whose keys may show hidden values to a sender. */
  mayReveal?: readonly string[] | undefined
}

/** The keys that take part in a test's sign-in. */
export interface TestSignInOptions {
  /** The name of the device's key; by default the account itself. */
  device?: string | undefined
  /** The name of the issuer's key; by default `north-login` for `ann@north`. */
  issuerKey?: string | undefined
}

/**
 * An application under test, with callers that have its types.
 *
 * @example
 * const app = await AppTestKit.open<Shop>('dist/machine.js', { initialValues: 'initial-values.yaml' })
 * const outcome = app.signIn('ann@north').submit('book', { item: 'drill' })
 */
export class AppTestKit<A extends App> {
  /** Advances with each step of an issuer, so that a sign-in always follows an earlier sign-out. */
  #issuerClockMs = 0
  readonly #sealers: TestSealers

  static async open<A extends App>(file: string, options: AppTestKitOptions = {}): Promise<AppTestKit<A>> {
    return new AppTestKit(await TestKit.open(file, options), options.mayReveal ?? [])
  }

  /** `kit` moves the clock, upgrades the application, and reads any key. */
  private constructor(
    readonly kit: TestKit,
    private readonly mayReveal: readonly string[],
  ) {
    this.#sealers = new TestSealers(kit)
  }

  /** Enrols a device, and returns it. Throws `REJECTED` if the application refuses. */
  signIn(
    account: Account,
    { device = account, issuerKey }: TestSignInOptions = {},
  ): TestCaller<A> & Sealer & { account: Account } {
    const payload = { op: 'account.enrol', device: publicKeyOf(device), signedInAtMs: ++this.#issuerClockMs }
    this.#sendAsIssuer(account, payload, issuerKey)
    const caller = new TestCaller<A>(this.kit, device, { account, mayReveal: this.mayReveal })
    return Object.assign(caller, this.#sealers.of(account, caller.publicKey), { account })
  }

  /** Returns an issuer's server, which seals and opens values as `@NAME`, and submits with its key. */
  company(name: string, { issuerKey }: Pick<TestSignInOptions, 'issuerKey'> = {}): TestCaller<A> & Sealer {
    const caller = this.service(issuerKey ?? `${name}-login`)
    return Object.assign(caller, this.#sealers.of(`@${name}`, caller.publicKey))
  }

  /** Returns a key that has a ticket but no account, such as a lying issuer could create. */
  stranger(key: string): TestCaller<A> {
    return new TestCaller(this.kit, key, { account: undefined, mayReveal: this.mayReveal })
  }

  /** Returns a key whose token has the role `submit`, and so reads everything. */
  service(key: string): TestCaller<A> {
    return new TestCaller(this.kit, key, undefined)
  }

  /** Signs out the device with this name, or all of them, as `Issuer.forget` does. */
  forget(account: Account, { device, issuerKey }: TestSignInOptions = {}): void {
    const payload = { op: 'account.forget', device: device && publicKeyOf(device), atMs: ++this.#issuerClockMs }
    this.#sendAsIssuer(account, payload, issuerKey)
  }

  ban(account: Account, { issuerKey }: Pick<TestSignInOptions, 'issuerKey'> = {}): void {
    this.#sendAsIssuer(account, { op: 'account.ban', atMs: ++this.#issuerClockMs }, issuerKey)
  }

  unban(account: Account, { issuerKey }: Pick<TestSignInOptions, 'issuerKey'> = {}): void {
    this.#sendAsIssuer(account, { op: 'account.unban' }, issuerKey)
  }

  #sendAsIssuer(account: Account, payload: object, issuerKey = `${issuerOf(account)}-login`): void {
    const receipt = this.kit.submit({ ...payload, account }, { as: issuerKey })
    if (!receipt.ok)
      throw new MusigError('REJECTED', `the key ${issuerKey} cannot change ${account}: ${receipt.reason}`)
  }
}

/** A caller with the role `user`. */
interface TestUser {
  account: Account | undefined
  mayReveal: readonly string[]
}

/** One key in a test. Its reads throw `BAD_INPUT` if a signer would refuse them. */
export class TestCaller<A extends App> {
  /** In hex. */
  readonly publicKey: string
  readonly #reader: { as: string | undefined }
  readonly #submitted = new WeakMap<object, { payload: object; receipt: Receipt }>()

  constructor(
    private readonly kit: TestKit,
    private readonly name: string,
    private readonly user: TestUser | undefined,
  ) {
    this.publicKey = publicKeyOf(name)
    this.#reader = { as: user && name }
  }

  /**
   * Executes an operation. Unless the caller is a service, it then throws `CHECK_FAILED` if the name
   * of a key has shown it a word or a number from a row that it may not read. It throws that error
   * before the operation if `uses` lacks a key.
   */
  submit<Name extends OperationName<A>>(
    operation: Name,
    input: InputOf<A, Name>,
    { id, uses }: { id?: string | undefined; uses?: readonly Use<A>[] | undefined } = {},
  ): OutcomeOf<A, Name> {
    const payload = payloadOf(operation, input, id)
    if (uses) {
      const expected = expectedKeysOf(uses, id, { publicKey: this.publicKey, account: this.user?.account })
      const keys = this.kit.findKeys(payload, { as: this.name })
      const missing = keys.filter((key) => key !== PLACEHOLDER_KEY && !expected.includes(key))
      if (missing.length > 0)
        throw new MusigError(
          'CHECK_FAILED',
          `${operation} also uses ${JSON.stringify(missing)}, so a client would have to send it twice; complete the option “uses”, or leave it out`,
        )
    }
    const receipt = this.#submitKeepingSecrets(operation, payload, [input, id])
    const outcome: OutcomeOf<A, Name> = outcomeFor(receipt, id)
    this.#submitted.set(outcome, { payload, receipt })
    return outcome
  }

  #submitKeepingSecrets(operation: string, payload: object, given: unknown): Receipt {
    const sender = { as: this.name }
    if (!this.user) return this.kit.submit(payload, sender)
    const keys = this.kit.findKeys(payload, sender)
    const before = this.#sortByAccess(keys)
    const receipt = this.kit.submit(payload, sender)
    const known = [given, receipt, this.user.account, this.publicKey, before.visible, this.#sortByAccess(keys).visible]
    const { mayReveal } = this.user
    const revealed = findRevealedValues(keys, before.hidden, known).find(
      ({ name, key }) => !mayReveal.includes(name) && !this.#isEventRow(name, key),
    )
    if (revealed)
      throw new MusigError(
        'CHECK_FAILED',
        `${operation} shows “${revealed.word}” from a hidden row to ${this.name}, who sees the name of the key “${revealed.key}”; keep secrets out of keys, or add “${revealed.name}” to the option mayReveal`,
      )
    return receipt
  }

  /** The number of such a row can equal a hidden number by chance. Its scope is also in the key of the count. */
  #isEventRow(name: string, key: string): boolean {
    return !key.endsWith(`:${name}`) && this.kit.query<Layout>(LAYOUT_PATH)?.eventLogs?.includes(name) === true
  }

  get<Name extends CollectionName<A>>(name: Name, key: KeyOf<A, Name>): RowOf<A, Name> | undefined {
    return asTyped(this.kit.get<RowOf<A, Name>>(storedKey(name, key), this.#reader))
  }

  list<Name extends CollectionName<A>, const Start extends KeyStartOf<A, Name> = KeyStartOf<A, Name>>(
    name: Name,
    start: Start,
    range?: RangeOf<A, Name, Start>,
  ): Page<RowOf<A, Name>> {
    const path = pagePath(name, start, range)
    const page = this.kit.query<Page<RowOf<A, Name>>>(path, this.#reader)
    if (page === undefined) throw new MusigError('NOT_FOUND', explainMissingList(name, path))
    return { ...page, rows: page.rows.map(asTyped) }
  }

  /** Returns the events that `AppClient.events` would yield before it waits. The kit has no cluster, and so no cursors. */
  events<Name extends EventLogName<A>>(
    name: Name,
    scope: Scope,
    { after = 0 }: { after?: number | undefined } = {},
  ): { number: number; event: EventOf<A, Name> }[] {
    checkEventNumber(after, '“after”')
    const problem = positionProblem(name, after, this.kit.get<EventCount>(storedKey(name, [scope]), this.#reader))
    if (problem) throw new MusigError('NOT_FOUND', problem)
    const all: NumberedEvent<EventOf<A, Name>>[] = []
    for (;;) {
      const position = after + all.length
      const key = storedKey(name, eventRowKey(scope, position + 1))
      const events = eventsAfter(position, this.kit.get<EventRow<EventOf<A, Name>>>(key, this.#reader))
      if (events.length === 0) return all
      all.push(...events)
    }
  }

  /** Returns what the proof of a row would show to others. The kit has no signers, and so no file. */
  prove<Name extends CollectionName<A>>(
    name: Name,
    key: KeyOf<A, Name>,
  ): { key: string; value: RowOf<A, Name> | null } {
    const stored = storedKey(name, key)
    return { key: stored, value: this.kit.get<RowOf<A, Name>>(stored, this.#reader) ?? null }
  }

  /** Like `prove`, for an outcome that this caller has got from `submit`. */
  proveOutcome(outcome: Outcome<unknown>): { payload: object; receipt: Receipt; timeMs: number | undefined } {
    const submitted = this.#submitted.get(outcome)
    if (!submitted) throw new MusigError('BAD_INPUT', `${this.name} can prove only an outcome of its own submit`)
    return { ...submitted, timeMs: recordedTimeOf(submitted.payload, submitted.receipt) }
  }

  /** Returns the rows and entries under these keys. The caller also knows the keys of visible ones. */
  #sortByAccess(keys: readonly string[]): { visible: unknown[]; hidden: unknown[] } {
    const grants = grantsKeysOf(this.publicKey).flatMap((key) => this.kit.get<string[]>(key) ?? [])
    const sorted = { visible: [] as unknown[], hidden: [] as unknown[] }
    for (const key of keys.filter((one) => collectionOf(one) !== undefined)) {
      const value = this.kit.get(key)
      if (!mayRead(this.publicKey, grants, key)) sorted.hidden.push(value)
      else if (value !== undefined) sorted.visible.push(value, partsOf(key).parts)
    }
    return sorted
  }
}
