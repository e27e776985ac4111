/** Limits the size of the log of a long-lived process in a local cluster. */
import { copyFileSync, fstatSync, ftruncateSync, rmSync } from 'node:fs'

/** A log that exceeds this size is rotated, which overwrites the previously rotated log. */
const MAX_LOG_BYTES = 32 * 1024 * 1024
const CHECK_INTERVAL_MS = 10_000

/** Starts checking the size of the log file that receives this process's stdout and stderr. */
export function startLogRotation(file: string): void {
  setInterval(() => rotateIfLarger(file, 1, MAX_LOG_BYTES), CHECK_INTERVAL_MS).unref()
}

/**
 * Copies a log that exceeds `maxBytes` to `FILE.old` and truncates it. The file is not replaced,
 * because other processes may have it open. `descriptor` must be in append mode.
 */
export function rotateIfLarger(file: string, descriptor: number, maxBytes: number): void {
  try {
    if (fstatSync(descriptor).size <= maxBytes) return
    copyFileSync(file, `${file}.old`)
    ftruncateSync(descriptor)
  } catch {
    // The disk is probably full. Remove the partial copy to free space for the next attempt.
    rmSync(`${file}.old`, { force: true })
  }
}
