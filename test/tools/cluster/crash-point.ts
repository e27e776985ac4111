/**
 * The types that describe a crash point and a signer's reports about it. Shared by the crashing
 * signer process and the tests that control it.
 */

/**
 * The signer's role for a batch: its position in the tree; or, in a recovery, the coordinator of
 * ballot 1 or a responder; or the signer that this batch admits or evicts.
 */
export type Role = 'root' | 'inner' | 'leaf' | 'coordinator' | 'follower' | 'newcomer' | 'evicted'

/** Selects the batches to which an instruction applies. */
export interface Wanted {
  role: Role
  /** Only with a reconfiguration batch. The records and messages that end the epoch count too. */
  isChange?: boolean
}

/**
 * A crash point: the `nth` time that a signer performs `action` for a batch in which it has `role`.
 */
export interface Point extends Wanted {
  /**
   * `append`: records of the batch are written; `send`: a message about the batch is sent;
   * `receive`: such a message arrives.
   */
  action: 'append' | 'send' | 'receive'
  /** The type of a record or message. */
  kind: string
  /** Counted from 1. */
  nth: number
  when: 'before' | 'after'
}

/** An instruction that tells the process what to do at its crash point. */
export type Order =
  | { type: 'die'; point: Point }
  /**
   * The store acknowledges every record of the batch without writing it, which a store must never
   * do. The process then dies at the point.
   */
  | { type: 'lie'; point: Point }
  /** The append at the point fails with a disk error. */
  | { type: 'fail'; point: Point; code: 'EIO' | 'ENOSPC' }
  /**
   * The append at the point never completes, because every thread of the process blocks on the
   * disk.
   */
  | { type: 'hang'; point: Point }
  /** The process reports all its steps for the batches in which it has this role. */
  | ({ type: 'watch' } & Wanted)
  /** Every append is delayed by `delayMs`. */
  | { type: 'slow'; delayMs: number }
  | { type: 'rest' }

/** The environment variable that holds the instruction that a process gets before it starts. */
export const FIRST_ORDER = 'MUSIG_TEST_ORDER'

/** The messages from the process. `met` is the last message before the crash point takes effect. */
export type Said =
  | { type: 'ready' }
  | { type: 'step'; step: string }
  /**
   * `durable`: records of the batch were written; `left`: a message about the batch was sent;
   * `txIds`: the transactions of the batch.
   */
  | { type: 'met'; point: Point; batchId: string; txIds: string[]; durable: boolean; left: boolean }

/** The last message that a signer sends at its crash point. */
export type Met = Extract<Said, { type: 'met' }>

/** Describes a crash point in one line. */
export function nameOf({ role, action, kind, nth, when }: Point): string {
  return `${role}: ${when} ${action} ${kind} ${nth}`
}

/** An action that is repeated for each other signer yields at most this many crash points. */
const MOST_TIMES = 2

/** The crash points of a step: before and after it, or only after it for a received message. */
export function pointsOf(role: Role, step: string): Point[] {
  const [word, kind = '', nth] = step.split(' ')
  const action = (['append', 'send', 'receive'] as const).find((known) => known === word)
  if (!action || Number(nth) > MOST_TIMES) return []
  const point = { role, action, kind, nth: Number(nth) }
  return action === 'receive'
    ? [{ ...point, when: 'after' }]
    : (['before', 'after'] as const).map((when) => ({ ...point, when }))
}
