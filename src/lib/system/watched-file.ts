/** A file whose content is read again when it changes, while the process runs. */
import { statSync } from 'node:fs'

/** The minimum time between two checks for changes. Checks happen only when `content` is read. */
const CHECK_INTERVAL_MS = 1000

export class WatchedFile<T> {
  readonly #file: string
  readonly #read: (file: string) => T
  readonly #failed: (error: unknown, last: T) => T
  readonly #related: (content: T) => string | undefined
  #content: T
  #version: string
  #hasFailed = false
  #checkedAt = performance.now()

  /**
   * `failed` returns the content to use if the changed file cannot be read, and is called once for
   * each change. The constructor throws the errors of `read`. `related` names a second file that
   * `read` reads, whose changes count too.
   */
  constructor(
    file: string,
    read: (file: string) => T,
    failed: (error: unknown, last: T) => T,
    related: (content: T) => string | undefined = () => undefined,
  ) {
    this.#related = related
    this.#file = file
    this.#read = read
    this.#failed = failed
    // The related file is not known yet, so the first check reads both files again.
    this.#version = versionOf(file)
    this.#content = read(file)
  }

  get content(): T {
    if (performance.now() - this.#checkedAt < CHECK_INTERVAL_MS) return this.#content
    this.#checkedAt = performance.now()
    const related = this.#related(this.#content)
    const version = versionOf(this.#file) + (related === undefined ? '' : versionOf(related))
    const isChanged = version !== this.#version
    // A failed read is repeated, because its cause may lie outside the file.
    if (!isChanged && !this.#hasFailed) return this.#content
    this.#version = version
    try {
      this.#content = this.#read(this.#file)
      this.#hasFailed = false
    } catch (error) {
      if (isChanged) this.#content = this.#failed(error, this.#content)
      this.#hasFailed = true
    }
    return this.#content
  }
}

/** Returns a string that changes with the file's content, owner and mode, and its accessibility. */
function versionOf(file: string): string {
  try {
    const { ino, mtimeMs, ctimeMs, size, mode, uid, gid } = statSync(file)
    return `${ino} ${mtimeMs} ${ctimeMs} ${size} ${mode} ${uid} ${gid}`
  } catch (error) {
    return String(error)
  }
}
