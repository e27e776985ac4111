/**
 * The steps that work of the host costs (SANDBOX-10). They decide receipts, so they must never
 * change.
 */
export const STEPS = {
  request: 1000,
  /** A byte or a UTF-16 unit that crosses the boundary. */
  character: 16,
  /** A part of a JSON value that the host reads or builds, or an item that it sorts. */
  value: 100,
  comparison: 50,
}
