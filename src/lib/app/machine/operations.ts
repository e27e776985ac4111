/** Operations, whose payload is `{"op": NAME, …INPUT}` (building/tables.md, *Operations*). */
import { fail, read } from './call.js'
import { type Account, deviceKey, markAsPlain } from './keys.js'
import { type TypeOf, toFunction, type Validator } from './validators.js'

/** Keeps an `async` handler from compiling. */
export type Synchronous<Result> = Result extends PromiseLike<unknown> ? never : Result

/** What every operation knows about its transaction. */
export interface KeyContext {
  /** The public key that has signed the transaction, in hex. */
  sender: string
  /** The time of the transaction, in Unix milliseconds. */
  timeMs: number
}

/** What an operation of a signed-in user knows about its transaction. */
export interface AccountContext extends KeyContext {
  account: Account
}

/** A validator with its handler. `signedIn` and `anyKey` define one. */
export interface Operation<Input = unknown, Result = unknown> {
  /** Exists only as a type, for the clients. */
  readonly types?: { input: Input; result: Result }
  run(sender: string, timeMs: number, input: Record<string, unknown>): unknown
  /** Returns the account for which a key sends the operation, or fails. Only `signedIn` defines it. */
  accountOf?(sender: string): Account
}

/** A key belongs to one account for ever, and once it is forgotten it never signs in again. */
export type StoredDevice = { account: Account; isForgotten?: true }

// biome-ignore lint/suspicious/noConfusingVoidType: a handler without a result has this type
type Defined<V, Result> = Operation<TypeOf<V, 'input'>, Result extends void | undefined ? null : Result>

/**
 * Defines an operation for the enrolled devices of accounts. For any other key it fails with
 * `SIGNED_OUT`.
 *
 * @example
 * const rename = signedIn(z.object({ name: z.string() }), ({ account }, { name }) => members.put({ account, name }))
 */
export function signedIn<V extends Validator, Result>(
  validator: V,
  handler: (context: AccountContext, input: TypeOf<V, 'output'>) => Result & Synchronous<Result>,
): Defined<V, Result> {
  const validate = toFunction<TypeOf<V, 'output'>>(validator, refuseInput)
  return {
    run: (sender, timeMs, input) => handler({ account: accountOf(sender), sender, timeMs }, validate(input)),
    accountOf,
  }
}

function accountOf(sender: string): Account {
  const device = read<StoredDevice>(deviceKey(sender))
  if (device === undefined || device.isForgotten) return fail('SIGNED_OUT', 'this device is not signed in')
  markAsPlain(device.account)
  return device.account
}

/**
 * Defines an operation that any key may send, even one of a banned account. The handler must decide
 * what `sender` may do.
 */
export function anyKey<V extends Validator, Result>(
  validator: V,
  handler: (context: KeyContext, input: TypeOf<V, 'output'>) => Result & Synchronous<Result>,
): Defined<V, Result> {
  const validate = toFunction<TypeOf<V, 'output'>>(validator, refuseInput)
  return { run: (sender, timeMs, input) => handler({ sender, timeMs }, validate(input)) }
}

function refuseInput(message: string, field: string): never {
  return fail('INVALID_INPUT', message, field)
}
