/** Names the states of signers and peers for people. JSON keeps the values that nodes report. */

const NAMES = new Map([
  ['silent', 'not responding'],
  ['compares', 'verifying the log'],
  ['follows', 'not voting'],
  ['returns', 'recovering'],
  ['begins', 'syncing'],
  ['level', 'caught up'],
])

/** Returns the ordinary name of a node's state. */
export function stateName(state: string): string {
  return NAMES.get(state) ?? state
}
