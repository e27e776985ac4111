/**
 * Decides whether a reader knows the form of what it has read (reference/data-versions.md).
 *
 * Call `before` ahead of a read, and `after` before its result is used. Versions only rise, so the result's
 * version lies between those that the two calls see. Neither would suffice alone, because the upgrade can
 * come between that call and the read.
 */
import { type DataForms, formsOf, formsPath, lastChangeOf } from '../app/data-forms.js'
import { LAYOUT_KEY, LAYOUT_PATH, type Layout, type Scope } from '../app/keys.js'
import { invariant, MusigError } from '../base/errors.js'
import type { Client, NodeRef } from '../client/client.js'
import { withDeadline } from '../client/connections/deadline.js'
import { readIfPresent } from './read-if-present.js'

/** The first and the last `dataVersion` whose forms a reader handles. */
export type VersionRange = readonly [oldest: number, newest: number]

/** A table, an index or a log in a scope that the reader may read. `leftMs` returns the time until the deadline. */
export interface Subject {
  name: string
  scope: Scope
  leftMs(): number
  /** Set once a read barrier has failed, so that the further checks of this read do not wait for one. */
  lacksBarrier?: true
}

/** A signer can respond with any code, so only this class may end a watch or an event loop. */
export class VersionMismatch extends MusigError {
  constructor(message: string) {
    super('VERSION_MISMATCH', message)
  }
}

const OUTAGE_CODES = ['UNREACHABLE', 'TIMED_OUT', 'BUSY', 'NO_QUORUM']

export class FormCheck {
  /** A reader that names no versions knows the first one that it meets. */
  #known: VersionRange | undefined
  /** Answers can overtake each other, so the one with the highest version is kept. */
  #newest: DataForms | undefined
  #latest: DataForms | undefined
  /** Whether the signers have confirmed that the application is too old to tell this reader its forms. */
  #wasUntold = false
  #isLayoutRefused = false
  /** No value up to this epoch has a later version than `#newest`. */
  #checkedEpoch = -1
  #shared: { epoch: number; isAnswered: Promise<boolean> } | undefined
  #grantedPath: string | undefined

  /** With `from`, the check relies on that node. */
  constructor(
    private readonly client: Client,
    private readonly named: VersionRange | undefined,
    private readonly from?: NodeRef,
  ) {
    this.#known = named
  }

  /** The version to name in the path of a page, unless the application cannot check it. */
  get pageVersion(): number | undefined {
    return this.#latest?.hasVersionedPages ? this.#latest.dataVersion : undefined
  }

  /** Throws while the data is older than the reader. Nobody can tell yet what the upgrade will change. */
  async before(subject: Subject): Promise<void> {
    const [oldest = 0] = this.named ?? []
    const isReached = () => (this.#newest ? this.#newest.dataVersion >= oldest : this.#wasUntold)
    if (!isReached()) await this.#askTogether(subject, -1)
    if (this.named && !isReached())
      throw new VersionMismatch(
        `this program was built for dataVersion ${oldest}, but the data still has version ${this.#newest?.dataVersion}; wait for the upgrade, or name both versions if the program handles them`,
      )
  }

  /** An upgrade starts an epoch, so one answer serves all values of a verified `epoch`. */
  async after(subject: Subject, epoch: number | undefined): Promise<void> {
    if (epoch === undefined) await this.ask(subject)
    else if (epoch > this.#checkedEpoch) await this.#askTogether(subject, epoch)
    this.requireKnownForm(subject.name)
  }

  requireKnownForm(name: string): void {
    const mismatch = this.findMismatch(name)
    if (mismatch) throw mismatch
  }

  /** Judges by the answers so far. */
  findMismatch(name: string): VersionMismatch | undefined {
    invariant(this.#newest || !this.named, 'a reader that names its version has got past `before` without an answer')
    if (!this.#newest || !this.#known) return undefined
    const [changedAt, [, newest]] = [lastChangeOf(this.#newest, name), this.#known]
    if (changedAt <= newest) return undefined
    const reader = this.named ? 'was built for' : 'has started with'
    const change = changedAt === this.#newest.completeAfter ? 'may have changed' : 'has changed'
    return new VersionMismatch(
      `an upgrade to dataVersion ${changedAt} ${change} “${name}”, but this program ${reader} version ${newest}; reload the page, or update the program`,
    )
  }

  /** Fetches the present forms. Returns false if the reader must go on without an answer. */
  async ask(subject: Subject): Promise<boolean> {
    let forms: DataForms | undefined
    try {
      forms = (await this.#fetchForms(subject)) ?? (await this.#deriveForms(subject))
    } catch (error) {
      // A program that names no version must keep working, even if its grants cover only single keys.
      if (!this.#known && !this.#wasUntold && !isOutage(error)) return false
      throw error
    }
    this.#record(forms)
    return true
  }

  /** A request that was sent before a value of this epoch arrived could miss the upgrade, and is not shared. */
  async #askTogether(subject: Subject, epoch: number): Promise<void> {
    if (this.#shared && this.#shared.epoch >= epoch) {
      // The other read may have had less time, or a scope that is not granted.
      const isAnswered = this.#shared.isAnswered.catch(() => false)
      if (await withDeadline(subject.leftMs(), isAnswered)) return
    }
    const shared = { epoch, isAnswered: this.ask(subject) }
    this.#shared = shared
    try {
      if (await shared.isAnswered) this.#checkedEpoch = Math.max(this.#checkedEpoch, epoch)
    } finally {
      if (this.#shared === shared) this.#shared = undefined
    }
  }

  #record(forms: DataForms | undefined): void {
    this.#latest = forms
    if (!forms && this.named)
      throw new MusigError(
        'UNSUPPORTED',
        'the application is too old to tell this client its dataVersion; build and install it again, or leave out the option dataVersion',
      )
    if (!forms) {
      this.#wasUntold = true
      return
    }
    // The upgrade that has replaced the old bundle may also have migrated the data.
    const first = this.#wasUntold ? forms.dataVersion - 1 : forms.dataVersion
    this.#known ??= [1, Math.max(1, first)]
    if (forms.dataVersion >= (this.#newest?.dataVersion ?? 0)) this.#newest = forms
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

  /** A bundle of release 0.9.0 lacks the query, but a reader that is no user can read its layout. */
  async #deriveForms(subject: Subject): Promise<DataForms | undefined> {
    if (this.#isLayoutRefused) return undefined
    try {
      const running = await this.#query<Layout>(LAYOUT_PATH, subject)
      return running?.migrations && formsOf(running, await this.#query<Layout>(LAYOUT_KEY, subject), false)
    } catch (error) {
      if (!isRefusal(error)) throw error
      this.#isLayoutRefused = !this.named
      return undefined
    }
  }

  /** A majority answers after a read barrier, so no signer can hide an upgrade. */
  async #query<Value>(path: string, subject: Subject): Promise<Value | undefined> {
    const { client, from } = this
    const fresh = client.verifies && from === undefined && !subject.lacksBarrier
    if (!fresh || this.named) return readIfPresent(client, path, { from, fresh, timeoutMs: subject.leftMs() })
    try {
      return await readIfPresent(client, path, { fresh, timeoutMs: Math.ceil(subject.leftMs() / 2) })
    } catch (error) {
      if (!isOutage(error)) throw error
      // A program that names no version must keep reading while the signers are too few for a barrier.
      // A plain read still includes all that the client has seen.
      subject.lacksBarrier = true
      return this.#query(path, subject)
    }
  }
}

function ifForms(answer: DataForms | undefined): DataForms | undefined {
  return Array.isArray(answer?.changes) ? answer : undefined
}

function isOutage(error: unknown): boolean {
  return !(error instanceof MusigError) || OUTAGE_CODES.includes(error.code)
}

function isRefusal(error: unknown): boolean {
  return error instanceof MusigError && error.code === 'BAD_INPUT'
}
