/**
 * Reports in the log that a process is restoring what is in its store. With millions of
 * transactions that can take minutes on a busy machine, and people must see that it goes on.
 */
import type { KeyLogs } from '../../core/ordering/key-logs.js'

export const RESTORING = 'takes back what was executed before'
const EVERY_MS = 2_000

type Log = { info(fields: object, message: string): void }

/**
 * Returns a function to be called for each batch, which logs the progress every two seconds.
 * `told`: the fields of the log line after this many calls.
 */
export function restoringIn(
  log: Log,
  told = (calls: number): object => ({ batches: calls }),
  now = () => performance.now(),
): () => void {
  let calls = 0
  let said = now()
  return () => {
    calls++
    if (now() - said < EVERY_MS) return
    said = now()
    log.info(told(calls), RESTORING)
  }
}

/**
 * Works out missing heads of key logs and reports the progress. Otherwise the first question for a
 * head would do it, and nobody would hear from the process meanwhile.
 */
export function restoreHeads(logs: KeyLogs, log: Log): void {
  const all = logs.unhashed
  const restored = restoringIn(log, () => ({ heads: all - logs.unhashed }))
  logs.hash(() => {
    restored()
    return false
  })
}
