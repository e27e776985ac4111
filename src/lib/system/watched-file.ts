/** A file whose content is read again when it changes, while the process runs. */
import { statSync } from 'node:fs'

/** The minimum time between two checks for changes. Checks happen only when `content` is read. */
const CHECK_INTERVAL_MS = 1000

export class WatchedFile<T> {
  readonly #file: string
  readonly #read: (file: string) => T
  readonly #failed: (error: unknown, last: T) => T
  #content: T
  #version: string
  #checkedAt = performance.now()

  /**
   * `failed` returns the content to use if the changed file cannot be read. The constructor throws
   * the errors of `read`.
   */
  constructor(file: string, read: (file: string) => T, failed: (error: unknown, last: T) => T) {
    this.#file = file
    this.#read = read
    this.#failed = failed
    this.#version = versionOf(file)
    this.#content = read(file)
  }

  get content(): T {
    if (performance.now() - this.#checkedAt < CHECK_INTERVAL_MS) return this.#content
    this.#checkedAt = performance.now()
    const version = versionOf(this.#file)
    if (version === this.#version) return this.#content
    this.#version = version
    try {
      this.#content = this.#read(this.#file)
    } catch (error) {
      this.#content = this.#failed(error, this.#content)
    }
    return this.#content
  }
}

/** Returns a string that changes whenever the file does; empty if the file is inaccessible. */
function versionOf(file: string): string {
  try {
    const { ino, mtimeMs, size } = statSync(file)
    return `${ino} ${mtimeMs} ${size}`
  } catch {
    return ''
  }
}
