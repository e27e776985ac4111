/**
 * Terminates a process whose disk hangs. A normal exit would wait for the threads that are blocked
 * on the disk, and all links would stay open meanwhile.
 */

/**
 * The signal with which a process kills itself under systemd. Systemd restarts killed processes,
 * but musig's units disable the restart for this signal.
 */
export const NO_RESTART_SIGNAL = 'SIGALRM'

/** Terminates this process immediately. */
export function forceExit(): never {
  const isUnderSystemd = process.env['INVOCATION_ID'] !== undefined
  process.kill(process.pid, isUnderSystemd ? NO_RESTART_SIGNAL : 'SIGKILL')
  // Fallback for process 1 of a container, which cannot kill itself with a signal.
  process.abort()
}
