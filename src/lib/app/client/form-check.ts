/**
 * Decides whether a reader knows the form of what it has read (reference/application-library.md, *Data versions*).
 *
 * Call `before` ahead of a read, and `after` before its result is used. Versions only rise, so the result's
 * version lies between those that the two calls see. Neither would suffice alone, because the upgrade can
 * come between that call and the read.
 */

import { MusigError } from '../../base/errors.js'
import type { Client, NodeRef } from '../../client/client.js'
import { withDeadline } from '../../client/connections/deadline.js'
import {
  type DataForms,
  explainChange,
  explainOlderData,
  formsOf,
  formsPath,
  type VersionRange,
} from '../machine/data-forms.js'
import { LAYOUT_KEY, LAYOUT_PATH, type Layout, type Scope } from '../machine/keys.js'
import { readIfPresent } from './read-if-present.js'

/** A table, an index or a log in a scope that the reader may read. `leftMs` returns the time until the deadline. */
export interface Subject {
  name: string
  scope: Scope
  leftMs(): number
  /** The option of the read. With false, the check needs no read barrier either. */
  fresh: boolean | undefined
}

/** The version to name in the path of a page. It is undefined if the application cannot check it. */
export interface PageVersion {
  version: number | undefined
  /** Set if nobody has said yet which version the data has, and whether the application checks it. */
  isGuess: boolean
}

/** A signer can respond with any code, so only this class may end a watch or an event loop. */
export class VersionMismatch extends MusigError {
  constructor(message: string) {
    super('VERSION_MISMATCH', message)
  }
}

export class FormCheck {
  /** Answers can overtake each other, so the one with the highest version is kept. */
  #newest: DataForms | undefined
  #latest: DataForms | undefined
  /** Whether the signers have confirmed that the application is too old to tell this reader its forms. */
  #wasUntold = false
  #isLayoutRefused = false
  /** No value up to this epoch has a later version than `#newest`. A linearizable read relies only on its own kind. */
  readonly #checkedEpochs = { fresh: -1, any: -1 }
  #shared: { epoch: number; isFresh: boolean; answered: Promise<void> } | undefined
  #grantedPath: string | undefined

  /** With `from`, the check relies on that node, as the read does. */
  constructor(
    private readonly client: Client,
    private readonly versions: VersionRange,
    private readonly from?: NodeRef,
  ) {}

  /** The version that the latest answer gives for the path of a page. */
  get pageVersion(): number | undefined {
    return this.#latest?.hasVersionedPages ? this.#latest.dataVersion : undefined
  }

  /** Throws while the data is older than the reader. Nobody can tell yet what the upgrade will change. */
  async before(subject: Subject): Promise<void> {
    const [oldest] = this.versions
    const isReached = () => (this.#newest ? this.#newest.dataVersion >= oldest : this.#wasUntold)
    if (!isReached()) await this.#askTogether(subject, -1)
    if (this.#newest && !isReached()) throw new VersionMismatch(explainOlderData(oldest, this.#newest.dataVersion))
  }

  /**
   * Like `before`, for a page. The application answers a page only under its own version, so a new reader
   * tries its newest one, which usually saves the question.
   */
  async beforePage(subject: Subject): Promise<PageVersion> {
    if (!this.#newest && !this.#wasUntold) return { version: this.versions[1], isGuess: true }
    await this.before(subject)
    return { version: this.pageVersion, isGuess: false }
  }

  /** An upgrade starts an epoch, so one answer serves all values of a verified `epoch`. */
  async after(subject: Subject, epoch: number | undefined): Promise<void> {
    const checkedEpoch = this.#checkedEpochs[subject.fresh === false ? 'any' : 'fresh']
    if (epoch === undefined) await this.ask(subject)
    else if (epoch > checkedEpoch) await this.#askTogether(subject, epoch)
    this.requireKnownForm(subject.name)
  }

  requireKnownForm(name: string): void {
    const mismatch = this.findMismatch(name)
    if (mismatch) throw mismatch
  }

  /** Judges by the answers so far. A stored bundle that cannot tell its version stays readable. */
  findMismatch(name: string): VersionMismatch | undefined {
    const problem = this.#newest && explainChange(this.#newest, name, this.versions)
    return problem ? new VersionMismatch(problem) : undefined
  }

  /** Fetches the present forms. */
  async ask(subject: Subject): Promise<void> {
    const forms = (await this.#fetchForms(subject)) ?? (await this.#deriveForms(subject))
    this.#latest = forms
    if (!forms) this.#wasUntold = true
    else if (forms.dataVersion >= (this.#newest?.dataVersion ?? 0)) this.#newest = forms
  }

  /** A request that was sent before a value of this epoch arrived could miss the upgrade, and is not shared. */
  async #askTogether(subject: Subject, epoch: number): Promise<void> {
    const isFresh = subject.fresh !== false
    // A read that needs no barrier must not wait for one either.
    if (this.#shared && this.#shared.epoch >= epoch && this.#shared.isFresh === isFresh) {
      // The other read may have had less time, or a scope that is not granted.
      const isAnswered = this.#shared.answered.then(
        () => true,
        () => false,
      )
      if (await withDeadline(subject.leftMs(), isAnswered)) return
    }
    const shared = { epoch, isFresh, answered: this.ask(subject) }
    this.#shared = shared
    try {
      await shared.answered
      const checked = this.#checkedEpochs
      checked.any = Math.max(checked.any, epoch)
      if (isFresh) checked.fresh = Math.max(checked.fresh, epoch)
    } finally {
      if (this.#shared === shared) this.#shared = undefined
    }
  }

  async #fetchForms(subject: Subject): Promise<DataForms | undefined> {
    const path = formsPath(subject.name, subject.scope)
    const granted = this.#grantedPath
    try {
      const answer = await this.#query<DataForms>(path, subject)
      this.#grantedPath = path
      return ifForms(answer)
    } catch (error) {
      if (!isRefusal(error) || granted === undefined || granted === path) throw error
      return ifForms(await this.#query<DataForms>(granted, subject))
    }
  }

  /** A stored bundle of release 0.9.0 lacks the query, but a reader that is no user can read its layout. */
  async #deriveForms(subject: Subject): Promise<DataForms | undefined> {
    if (this.#isLayoutRefused) return undefined
    try {
      const running = await this.#query<Layout>(LAYOUT_PATH, subject)
      return running?.migrations && formsOf(running, await this.#query<Layout>(LAYOUT_KEY, subject), false)
    } catch (error) {
      if (!isRefusal(error)) throw error
      this.#isLayoutRefused = true
      return undefined
    }
  }

  /**
   * A majority answers after a read barrier, so no signer can hide an upgrade. Without the barrier, the answer
   * still includes all that the client has seen.
   */
  #query<Value>(path: string, subject: Subject): Promise<Value | undefined> {
    const { client, from } = this
    const fresh = client.verifies && from === undefined && subject.fresh
    return readIfPresent(client, path, { from, fresh, timeoutMs: subject.leftMs() })
  }
}

function ifForms(answer: DataForms | undefined): DataForms | undefined {
  return Array.isArray(answer?.changes) ? answer : undefined
}

function isRefusal(error: unknown): boolean {
  return error instanceof MusigError && error.code === 'BAD_INPUT'
}
