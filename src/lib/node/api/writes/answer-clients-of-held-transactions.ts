/**
 * Ends the waits for held transactions, so that their clients learn of a halt instead of timing
 * out. While the node is halted, a transaction counts as held if it is ordered and has no receipt
 * at two checks in a row. Other transactions go on executing, and their clients keep waiting.
 */
import type { Id } from '../../../base/bytes.js'
import type { MusigError } from '../../../base/errors.js'
import type { Executor } from '../../execution/executor.js'
import { haltError } from '../../execution/halt.js'

/** The interval between two checks, in milliseconds. */
const CHECK_MS = 500

/** Starts watching for a halt. Returns a function that stops. */
export function answerClientsOfHeldTransactions({ queue, waiting }: Executor): () => void {
  let timer: NodeJS.Timeout | undefined
  let suspects = new Set<Id>()
  const check = () => {
    const ordered = waiting.waitedFor().filter((txId) => queue.isOrdered(txId))
    for (const txId of ordered) if (suspects.has(txId)) waiting.endWaits(txId)
    suspects = new Set(ordered)
  }
  const follow = () => {
    if (queue.isHalted) timer ??= setInterval(check, CHECK_MS).unref()
    else if (timer) {
      clearInterval(timer)
      timer = undefined
      suspects.clear()
    }
  }
  const unsubscribe = queue.onProgress(follow)
  follow()
  return () => {
    unsubscribe()
    clearInterval(timer)
  }
}

/** Returns the error for a transaction without a receipt, or undefined if it is not held. */
export function heldError({ queue }: Executor, txId: Id): MusigError | undefined {
  if (!queue.isHalted || !queue.isOrdered(txId)) return undefined
  const { halt } = queue
  // Other nodes may not be blocked, so the client should try them.
  return haltError(
    halt.blocked === null ? 'MACHINE_FAILED' : 'UNREACHABLE',
    `transaction ${txId.slice(0, 12)} is ordered, and is held until execution resumes`,
    halt,
    { isMaybe: true },
  )
}
