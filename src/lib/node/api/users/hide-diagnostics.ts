/**
 * Keeps the cause of a halt or a divergence from users. It names other customers' transactions and
 * keys, and the error of a failed migration can quote their values.
 */
const CAUSE =
  /\b(the state machine has halted|execution has stopped|this node is halted|this node has diverged|cannot answer the query)\b.*/s

export function withoutDiagnostics(message: string): string {
  return message.replace(CAUSE, '$1; the operators can see why')
}

/** Applies `withoutDiagnostics` to a document that reports an error, and leaves any other as it is. */
export function hideDiagnostics(document: object): object {
  const { error } = document as { error?: { message: string } }
  return error ? { error: { ...error, message: withoutDiagnostics(error.message) } } : document
}
