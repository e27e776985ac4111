/** Describes why a node has stopped executing, and what its operators can do about it. */
import type { Halt } from '../contract/machine-status.js'

/** Returns one clause that names the first fatal transaction and the way out. */
export function describeHalt({ fatal, blocked }: Halt): string {
  const [first] = fatal
  if (blocked !== null || !first) return `execution has stopped: ${blocked ?? 'the reason is unknown'}`
  const others = fatal.length > 1 ? ` and ${fatal.length - 1} more` : ''
  return `the state machine has halted at the fatal transaction ${first.txId} (${first.reason})${others}; to resume, fix the state machine and run: musig machine repair FILE`
}
