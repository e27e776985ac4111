/** Reads and watches rows and pages, and delivers only the forms that the program knows. */

import { MusigError, present } from '../../base/errors.js'
import type { Client, NodeRef, QueryOptions, ReadOptions } from '../../client/client.js'
import { NothingAt } from '../../client/reading/state-queries.js'
import { timeoutOf } from '../../client/timeouts.js'
import type { WatchOptions } from '../../client/watching/watch.js'
import type { WatchedValue } from '../../client/watching/watched-values.js'
import type { VersionRange } from '../machine/data-forms.js'
import { type Key, type KeyPart, type ListRange, type Page, type Scope, storedKey } from '../machine/keys.js'
import { explainMissingList, pageOf, pagePath, withVersion } from '../machine/pages.js'
import { asTyped } from '../machine/stored-form.js'
import { CheckedWatch, type WatchSource } from './checked-watch.js'
import { FormCheck, type PageVersion, type Subject } from './form-check.js'
import { readIfPresent } from './read-if-present.js'

/** The answer to the path of a page, with the version that the path has named. */
interface PageAnswer<Row> extends PageVersion {
  page: Page<Row> | undefined
}

const OUTAGE_CODES = ['UNREACHABLE', 'TIMED_OUT', 'BUSY', 'NO_QUORUM']

export class RowReader {
  readonly #checks = new Map<NodeRef | undefined, FormCheck>()

  constructor(
    readonly client: Client,
    readonly versions: VersionRange,
  ) {}

  /** Throws at once what a read of this table would throw for its form. */
  async requireKnownForm(name: string, scope: Scope, options: ReadOptions): Promise<void> {
    const check = this.#checkFor(options)
    await check.before(subjectOf(name, scope, { ...options, fresh: true }))
    check.requireKnownForm(name)
  }

  /** An absence is checked too, because a migration may have moved the row. */
  async get<Row>(name: string, key: Key, options: QueryOptions = {}): Promise<Row | undefined> {
    const path = storedKey(name, key)
    const [check, subject] = [this.#checkFor(options), subjectOf(name, key[0], options)]
    await check.before(subject)
    const { value, at } = await this.client.read(path, { ...options, timeoutMs: subject.leftMs() }).catch(asAbsence)
    await check.after(subject, at?.epoch)
    return asTyped(value as Row | undefined)
  }

  async list<Row>(name: string, start: Key, options: ListRange<KeyPart> & QueryOptions): Promise<Page<Row>> {
    const path = pagePath(name, start, options)
    const [check, subject] = [this.#checkFor(options), subjectOf(name, start[0], options)]
    for (;;) {
      const named = await check.beforePage(subject)
      const query = { ...options, timeoutMs: subject.leftMs() }
      const reading = readIfPresent<Page<Row>>(this.client, withVersion(path, named.version), query)
      const page = await reading.catch((error: unknown) => ignoreIfGuessed(error, named))
      if (await isCurrent(check, subject, path, { ...named, page })) return typedPage(page)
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
        await check.after(subjectOf(name, key[0], { ...options, fresh: true }), epoch)
        return true
      },
    }
    const deliver = withoutRepeats<WatchedValue<Row>>(
      ({ text }) => text,
      ({ value }) => onRow(asTyped(value)),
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
    const newSubject = () => subjectOf(name, start[0], { ...options, fresh: true })
    const source: WatchSource<PageAnswer<Row>> = {
      open: async (onValue, ownOptions) => {
        const named = await check.beforePage(newSubject())
        // This throws the right error. A watch would reconnect all others of the client at each attempt.
        if (check.findMismatch(name)) await this.list(name, start, { ...options, fresh: true })
        const watching = this.client.watchPage({
          ...ownOptions,
          path: withVersion(path, named.version),
          answer: (values) => pageOf(path, values),
          onValue: (page) => onValue({ ...named, page: page as Page<Row> | undefined }),
        })
        return watching.catch((error: unknown) => {
          onValue({ ...named, page: ignoreIfGuessed(error, named) })
          return () => {}
        })
      },
      check: (answer) => isCurrent(check, newSubject(), path, answer),
    }
    const deliver = withoutRepeats<PageAnswer<Row>>(
      ({ page }) => JSON.stringify(page),
      ({ page }) => onPage(typedPage(page)),
    )
    return new CheckedWatch(this.client, source, deliver, options).start()
  }

  #checkFor({ from }: Pick<ReadOptions, 'from'>): FormCheck {
    const check = this.#checks.get(from) ?? new FormCheck(this.client, this.versions, from)
    this.#checks.set(from, check)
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
  { page, version, isGuess }: PageAnswer<unknown>,
): Promise<boolean> {
  // Under another version, the application reads no rows. Its own `query` could make an empty page of that.
  const mayBeWrongGuess = isGuess && !page?.rows?.length && check.pageVersion !== version
  if (page === undefined || version === undefined || mayBeWrongGuess) {
    await check.ask(subject)
    // The upgrade to the guessed version may have come between the page and that answer.
    if (check.pageVersion !== version || (isGuess && page === undefined)) return false
  }
  if (page === undefined) throw new MusigError('NOT_FOUND', explainMissingList(subject.name, path))
  check.requireKnownForm(subject.name)
  return true
}

/** A stored bundle may fail on a path with a version. The read is then repeated without the guess. */
function ignoreIfGuessed(error: unknown, { isGuess }: PageVersion): undefined {
  if (isGuess && error instanceof MusigError && !OUTAGE_CODES.includes(error.code)) return undefined
  throw error
}

function typedPage<Row>(answer: Page<Row> | undefined): Page<Row> {
  const page = present(answer, 'a current page')
  return { ...page, rows: page.rows.map(asTyped) }
}

function subjectOf(name: string, scope: Scope, options: QueryOptions): Subject {
  const { verifyAge, fresh = verifyAge ? false : undefined } = options
  const deadline = performance.now() + timeoutOf(options)
  return { name, scope, fresh, leftMs: () => Math.max(1, Math.round(deadline - performance.now())) }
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
