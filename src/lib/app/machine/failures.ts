/** A failure with a code, and its form as the reason of a receipt: `CODE at "FIELD": MESSAGE`. */

/** Why an operation has changed nothing. */
export interface Failure {
  ok: false
  /** The code that was given to `fail`, one of the library's, or `FAILED` for an error in the code. */
  code: string
  message: string
  /** The part of the input that is wrong, such as `title` or `tags.0`. */
  field?: string
}

/** The result of an operation, or its failure. */
export type Outcome<Result> = { ok: true; result: Result } | Failure

export const CODE_FORM = /^[A-Z][A-Z0-9_]{0,39}$/
const REASON_FORM = /^([A-Z][A-Z0-9_]*)(?: at ("(?:[^"\\]|\\.)*"))?: (.*)$/s
/** A node cuts a reason at 1,000 characters, which must not happen within the field. */
const MAX_FIELD_LENGTH = 100

export function reasonFor(code: string, message: string, field: string | undefined): string {
  const place = field ? ` at ${JSON.stringify(field.slice(0, MAX_FIELD_LENGTH))}` : ''
  return `${code}${place}: ${message}`
}

export function outcomeOf<Result>(
  receipt: { ok: true; result: unknown } | { ok: false; reason: string },
): Outcome<Result> {
  if (receipt.ok) return { ok: true, result: receipt.result as Result }
  const [, code = 'FAILED', field, message = receipt.reason] = REASON_FORM.exec(receipt.reason) ?? []
  return { ok: false, code, message, ...(field !== undefined && { field: JSON.parse(field) }) }
}
