/** Describes why a node has stopped executing, and what its operators can do about it. */
import type { Id } from '../base/bytes.js'

/** A transaction on which the state machine exited, timed out or broke its protocol. */
export interface FatalTransaction {
  txId: Id
  reason: string
}

/** Why a node has stopped executing. A node that executes normally has neither reason. */
export interface Halt {
  /** The first 256 fatal transactions that are not yet repaired, in the node's order. */
  fatal: FatalTransaction[]
  /** What else execution waits for, such as the file of an upgrade. */
  blocked: string | null
}

/** Returns one clause that names the first fatal transaction and the way out. */
export function describeHalt({ fatal, blocked }: Halt): string {
  const [first] = fatal
  if (blocked !== null || !first) return `execution has stopped: ${blocked ?? 'the reason is unknown'}`
  const others = fatal.length > 1 ? ` and ${fatal.length - 1} more` : ''
  return `the state machine has halted at the fatal transaction ${first.txId} (${first.reason})${others}; to resume, fix the state machine and run: musig machine repair FILE`
}
