/** Validators of inputs and of rows: Standard Schemas, and plain functions. */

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

interface ZodSchema {
  readonly '~standard': { readonly vendor?: string }
  safeParse?(input: unknown): { data?: unknown; error?: SchemaResult }
}

/** A Standard Schema of an object, or a function that returns the valid input or throws. */
export type Validator = Schema | ((input: Record<string, unknown>) => object)

export type TypeOf<V, Side extends 'input' | 'output'> = V extends Schema
  ? NonNullable<V['~standard']['types']>[Side]
  : V extends (input: never) => infer Valid
    ? Valid
    : never

/** Is called with the first problem of an invalid value. `field` is empty if it is unknown. */
type Refuse = (message: string, field: string) => never

/** Returns a function that returns the valid value. Call this at the top level of a module. */
export function toFunction<Valid>(validator: Validator, refuse: Refuse): (input: Record<string, unknown>) => Valid {
  if ('~standard' in validator) return schemaFunction(validator, refuse)
  return (input) => {
    let valid: object
    try {
      valid = validator(input)
    } catch (error) {
      // If the validator has called `fail`, that first failure counts.
      return refuse(error instanceof Error ? error.message : String(error), '')
    }
    if (valid instanceof Promise) throw new TypeError('a validator must not be async')
    return valid as Valid
  }
}

function schemaFunction<Valid>(schema: Schema, refuse: Refuse): (input: unknown) => Valid {
  const validate = validateOf(schema)
  prepare(validate)
  return (input) => {
    const result = validate(input)
    if (result instanceof Promise) throw new TypeError('a schema must be synchronous, and must not throw')
    if (result.issues === undefined) return result.value as Valid
    const [issue] = result.issues
    const steps = Array.from(issue?.path ?? [], (step) => String(typeof step === 'object' ? step.key : step))
    return refuse(issue?.message ?? 'the input is invalid', steps.join('.'))
  }
}

/**
 * If a refinement throws, as `fail` does, zod's `validate` returns a rejected promise. The sandbox
 * then fails the whole call, and the code of the failure is lost. `safeParse` passes the error on.
 */
function validateOf(schema: Schema): Schema['~standard']['validate'] {
  const standard = schema['~standard']
  const zod = schema as ZodSchema
  const safeParse = zod['~standard'].vendor === 'zod' && zod.safeParse?.bind(zod)
  if (!safeParse) return standard.validate.bind(standard)
  return (input) => {
    const result = safeParse(input)
    return result.error ?? { value: result.data }
  }
}

/** A schema prepares itself at its first use. In a call, the sandbox would undo that work. */
function prepare(validate: Schema['~standard']['validate']): void {
  try {
    const result = validate({})
    if (result instanceof Promise) result.catch(() => {})
  } catch {
    // The application's refinements need not expect this input.
  }
}
