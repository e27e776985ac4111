/** Operations, whose payload is `{"op": NAME, …INPUT}` (applications.md, *Operations*). */
import { fail, read } from './call.js'
import { type Account, deviceKey } from './keys.js'

interface SchemaIssue {
  readonly message: string
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
}

interface SchemaResult {
  readonly value?: unknown
  readonly issues?: readonly SchemaIssue[] | undefined
}

/** The part of a Standard Schema (standardschema.dev) that the library uses. */
interface Schema {
  readonly '~standard': {
    readonly validate: (input: unknown) => SchemaResult | Promise<SchemaResult>
    readonly types?: { readonly input: unknown; readonly output: unknown } | undefined
  }
}

/** A Standard Schema of an object, or a function that returns the valid input or throws. */
export type Validator = Schema | ((input: Record<string, unknown>) => object)

type TypeOf<V, Side extends 'input' | 'output'> = V extends Schema
  ? NonNullable<V['~standard']['types']>[Side]
  : V extends (input: never) => infer Valid
    ? Valid
    : never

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
  const validate = toFunction<TypeOf<V, 'output'>>(validator)
  return {
    run(sender, timeMs, input) {
      const device = read<StoredDevice>(deviceKey(sender))
      if (device === undefined || device.isForgotten) return fail('SIGNED_OUT', 'this device is not signed in')
      return handler({ account: device.account, sender, timeMs }, validate(input))
    },
  }
}

/**
 * Defines an operation that any key may send, even one of a banned account. The handler must decide
 * what `sender` may do.
 */
export function anyKey<V extends Validator, Result>(
  validator: V,
  handler: (context: KeyContext, input: TypeOf<V, 'output'>) => Result & Synchronous<Result>,
): Defined<V, Result> {
  const validate = toFunction<TypeOf<V, 'output'>>(validator)
  return { run: (sender, timeMs, input) => handler({ sender, timeMs }, validate(input)) }
}

function toFunction<Valid>(validator: Validator): (input: Record<string, unknown>) => Valid {
  if ('~standard' in validator) return schemaFunction(validator['~standard'])
  return (input) => {
    try {
      return validator(input) as Valid
    } catch (error) {
      // If the validator has called `fail`, that first failure counts.
      return fail('INVALID_INPUT', error instanceof Error ? error.message : String(error))
    }
  }
}

function schemaFunction<Valid>(schema: Schema['~standard']): (input: unknown) => Valid {
  prepare(schema)
  return (input) => {
    const result = schema.validate(input)
    if (result instanceof Promise) throw new TypeError('a schema must be synchronous, and must not throw')
    if (result.issues === undefined) return result.value as Valid
    const [issue] = result.issues
    const steps = Array.from(issue?.path ?? [], (step) => String(typeof step === 'object' ? step.key : step))
    return fail('INVALID_INPUT', issue?.message ?? 'the input is invalid', steps.join('.'))
  }
}

/** A schema prepares itself at its first use. In a call, the sandbox would undo that work. */
function prepare(schema: Schema['~standard']): void {
  try {
    const result = schema.validate({})
    if (result instanceof Promise) result.catch(() => {})
  } catch {
    // The application's refinements need not expect this input.
  }
}
