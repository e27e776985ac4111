/** Reads and watches rows and pages, and delivers only the forms that the program knows. */
import { type Key, type KeyPart, type ListRange, type Page, type Scope, storedKey } from '../app/keys.js'
import { explainMissingList, pageOf, pagePath, withVersion } from '../app/pages.js'
import { MusigError, present } from '../base/errors.js'
import type { Client, NodeRef, QueryOptions, ReadOptions } from '../client/client.js'
import { DEFAULT_TIMEOUT_MS } from '../client/client-options.js'
import { NothingAt } from '../client/state-queries.js'
import type { WatchOptions } from '../client/watching/watch.js'
import type { WatchedValue } from '../client/watching/watched-values.js'
import { CheckedWatch, type WatchSource } from './checked-watch.js'
import { FormCheck, type Subject, type VersionRange } from './form-check.js'
import { readIfPresent } from './read-if-present.js'

/** The answer to the path of a page, which has named `version` unless that is undefined. */
interface PageAnswer<Row> {
  page: Page<Row> | undefined
  version: number | undefined
}

export class RowReader {
  readonly #checks = new Map<NodeRef | undefined, FormCheck>()

  constructor(
    readonly client: Client,
    private readonly versions?: VersionRange,
  ) {}

  /** Throws at once what a read of this table would throw for its form. */
  async requireKnownForm(name: string, scope: Scope, options: ReadOptions): Promise<void> {
    const check = this.#checkFor(options)
    await check.before(subjectOf(name, scope, options))
    check.requireKnownForm(name)
  }

  /** An absence is checked too, because a migration may have moved the row. */
  async get<Row>(name: string, key: Key, options: QueryOptions = {}): Promise<Row | undefined> {
    const path = storedKey(name, key)
    const [check, subject] = [this.#checkFor(options), subjectOf(name, key[0], options)]
    await check.before(subject)
    const { value, at } = await this.client.read(path, { ...options, timeoutMs: subject.leftMs() }).catch(asAbsence)
    await check.after(subject, at?.epoch)
    return value as Row | undefined
  }

  async list<Row>(name: string, start: Key, options: ListRange<KeyPart> & QueryOptions): Promise<Page<Row>> {
    const path = pagePath(name, start, options)
    const [check, subject] = [this.#checkFor(options), subjectOf(name, start[0], options)]
    await check.before(subject)
    for (;;) {
      const version = check.pageVersion
      const query = { ...options, timeoutMs: subject.leftMs() }
      const page = await readIfPresent<Page<Row>>(this.client, withVersion(path, version), query)
      if (await isCurrent(check, subject, path, { page, version })) return present(page, 'a current page')
    }
  }

  async watch<Row>(
    name: string,
    key: Key,
    onRow: (row: Row | undefined) => unknown,
    options: WatchOptions = {},
  ): Promise<() => void> {
    const path = storedKey(name, key)
    const check = this.#checkFor(options)
    await this.requireKnownForm(name, key[0], options)
    const source: WatchSource<WatchedValue<Row>> = {
      open: (onValue, ownOptions) => this.client.watch([path], onValue, ownOptions),
      async check({ epoch }) {
        await check.after(subjectOf(name, key[0], options), epoch)
        return true
      },
    }
    const deliver = withoutRepeats<WatchedValue<Row>>(
      ({ text }) => text,
      ({ value }) => onRow(value),
    )
    return new CheckedWatch(this.client, source, deliver, options).start()
  }

  async watchList<Row>(
    name: string,
    start: Key,
    onPage: (page: Page<Row>) => unknown,
    options: ListRange<KeyPart> & Omit<WatchOptions, 'from'>,
  ): Promise<() => void> {
    const path = pagePath(name, start, options)
    const check = this.#checkFor({})
    await check.before(subjectOf(name, start[0], options))
    const source: WatchSource<PageAnswer<Row>> = {
      open: async (onValue, ownOptions) => {
        // This throws the right error. A watch would reconnect all others of the client at each attempt.
        if (check.findMismatch(name)) await this.list(name, start, options)
        const version = check.pageVersion
        return this.client.watchPage({
          ...ownOptions,
          path: withVersion(path, version),
          answer: (values) => pageOf(path, values),
          onValue: (page) => onValue({ page: page as Page<Row> | undefined, version }),
        })
      },
      check: (answer) => isCurrent(check, subjectOf(name, start[0], options), path, answer),
    }
    const deliver = withoutRepeats<PageAnswer<Row>>(
      ({ page }) => JSON.stringify(page),
      ({ page }) => onPage(present(page, 'a current page')),
    )
    return new CheckedWatch(this.client, source, deliver, options).start()
  }

  /** A program that names no version and reads from one node must keep working without the others. */
  #checkFor({ from }: Pick<ReadOptions, 'from'>): FormCheck {
    const node = this.versions && this.client.verifies ? undefined : from
    const check = this.#checks.get(node) ?? new FormCheck(this.client, this.versions, node)
    this.#checks.set(node, check)
    return check
  }
}

/**
 * Returns false if the page must be read again under another path. A page has no epoch, and a further query for
 * each change would undo the gain of pushing. The application therefore answers only under its own version.
 */
async function isCurrent(
  check: FormCheck,
  subject: Subject,
  path: string,
  { page, version }: PageAnswer<unknown>,
): Promise<boolean> {
  if (page === undefined || version === undefined) {
    await check.ask(subject)
    if (check.pageVersion !== version) return false
  }
  if (page === undefined) throw new MusigError('NOT_FOUND', explainMissingList(subject.name, path))
  check.requireKnownForm(subject.name)
  return true
}

function subjectOf(name: string, scope: Scope, { timeoutMs = DEFAULT_TIMEOUT_MS }: ReadOptions): Subject {
  const deadline = performance.now() + timeoutMs
  return { name, scope, leftMs: () => Math.max(1, Math.round(deadline - performance.now())) }
}

function asAbsence(error: unknown): { value: undefined; at: NothingAt['at'] } {
  if (!(error instanceof MusigError) || error.code !== 'NOT_FOUND') throw error
  return { value: undefined, at: error instanceof NothingAt ? error.at : undefined }
}

/** A watch that is opened again begins with the value that its caller already has. */
function withoutRepeats<Value>(
  textOf: (value: Value) => string | null,
  deliver: (value: Value) => unknown,
): (value: Value) => unknown {
  let delivered: string | null | undefined
  return (value) => {
    const text = textOf(value)
    if (text === delivered) return undefined
    delivered = text
    return deliver(value)
  }
}
