/** The payload that calls an operation (applications.md, *Operations*). */

/** Throws a `TypeError` if the input has a field `op`, which the operation would never get. */
export function payloadOf(operation: string, input: unknown): object {
  const payload: { op?: unknown } = { ...(input as object) }
  if (payload.op !== undefined && payload.op !== operation)
    throw new TypeError(
      `the input of “${operation}” has a field “op”, which is reserved for the operation’s name; rename that field`,
    )
  return { ...payload, op: operation }
}
