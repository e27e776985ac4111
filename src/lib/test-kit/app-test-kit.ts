/** The test kit with the types and the accounts of an application (applications.md, *Testing*). */
import type { CollectionName, InputOf, KeyOf, KeyStartOf, OperationName, OutcomeOf, RowOf } from '../app/app-types.js'
import type { App } from '../app/define-app.js'
import { outcomeOf } from '../app/failures.js'
import { type Account, collectionOf, issuerOf, type ListRange, type Page, pagePath, storedKey } from '../app/keys.js'
import { payloadOf } from '../app/payloads.js'
import { MusigError } from '../base/errors.js'
import { grantsKeysOf, mayRead } from '../machines/grants.js'
import { findRevealedValues, partsOf } from './revealed-values.js'
import { publicKeyOf } from './starting-state.js'
import { TestKit, type TestKitOptions } from './test-kit.js'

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

  static async open<A extends App>(file: string, options: AppTestKitOptions = {}): Promise<AppTestKit<A>> {
    return new AppTestKit(await TestKit.open(file, options), options.mayReveal ?? [])
  }

  /** `kit` moves the clock, upgrades the application, and reads any key. */
  private constructor(
    readonly kit: TestKit,
    private readonly mayReveal: readonly string[],
  ) {}

  /** Enrols a device, and returns it. Throws `REJECTED` if the application refuses. */
  signIn(
    account: Account,
    { device = account, issuerKey }: TestSignInOptions = {},
  ): TestCaller<A> & { account: Account } {
    const payload = { op: 'account.enrol', device: publicKeyOf(device), signedInAtMs: ++this.#issuerClockMs }
    this.#sendAsIssuer(account, payload, issuerKey)
    return Object.assign(new TestCaller<A>(this.kit, device, { account, mayReveal: this.mayReveal }), { account })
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
   * of a key has shown it a word or a number from a row that it may not read.
   */
  submit<Name extends OperationName<A>>(operation: Name, input: InputOf<A, Name>): OutcomeOf<A, Name> {
    const payload = payloadOf(operation, input)
    const sender = { as: this.name }
    if (!this.user) return outcomeOf(this.kit.submit(payload, sender))
    const keys = this.kit.findKeys(payload, sender)
    const before = this.#sortByAccess(keys)
    const receipt = this.kit.submit(payload, sender)
    const known = [input, receipt, this.user.account, before.visible, this.#sortByAccess(keys).visible]
    const { mayReveal } = this.user
    const revealed = findRevealedValues(keys, before.hidden, known).find(({ name }) => !mayReveal.includes(name))
    if (revealed)
      throw new MusigError(
        'CHECK_FAILED',
        `${operation} shows “${revealed.word}” from a hidden row to ${this.name}, who sees the name of the key “${revealed.key}”; keep secrets out of keys, or add “${revealed.name}” to the option mayReveal`,
      )
    return outcomeOf(receipt)
  }

  get<Name extends CollectionName<A>>(name: Name, key: KeyOf<A, Name>): RowOf<A, Name> | undefined {
    return this.kit.get<RowOf<A, Name>>(storedKey(name, key), this.#reader)
  }

  list<Name extends CollectionName<A>>(
    name: Name,
    start: KeyStartOf<A, Name>,
    range?: ListRange,
  ): Page<RowOf<A, Name>> {
    return this.kit.query(pagePath(name, start, range), this.#reader) as Page<RowOf<A, Name>>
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
