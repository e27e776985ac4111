/**
 * A signer's part in keeping the members' lists: it exchanges them with other signers, stores them,
 * signs its own announcements, and decides when a new store has heard enough (protocol/members.md).
 * It has no sockets and no timers of its own.
 */
import type { Ed25519 } from '../../base/bls/backend.js'
import { equalBytes, type Id } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { entryId, type KnownToken } from '../../protocol/members/entries.js'
import { type ListSource, listQuorum, pullLists, pushLists, readDigests } from '../../protocol/members/list-transfer.js'
import type { MemberList } from '../../protocol/members/member-list.js'
import type { ListDigests, MemberLists } from '../../protocol/members/member-lists.js'
import { type Author, additionOf, type Content, listIdOf, signStatement } from '../../protocol/members/statements.js'
import type { Manifest, SignerEntry } from '../../protocol/model/manifest.js'
import { operatorBaseOf, signerIndexOf } from '../../protocol/model/reconfiguration.js'
import { createSerialQueue } from '../../system/serial-queue.js'

/** How long a new store that has heard enough signers still waits for those that have not answered yet. */
export const STRAGGLER_MS = 3000

/** What two signers tell each other first. */
export interface Greeting {
  epoch: number
  /** Identifies the sender's signer set, whatever epochs have begun automatically since. */
  base: Id
  digests: ListDigests
}

/** Another signer. `greet` resolves with undefined if that signer has proved its key, but keeps no lists. */
export interface OtherSigner extends ListSource {
  greet(own: Greeting): Promise<unknown>
}

/** What a signer says about itself in its list. */
export interface Announcement {
  link: string
  api: string | null
  tokens: readonly KnownToken[]
}

export interface ListKeeperOptions {
  self: Author & { linkSecretKey: Uint8Array }
  ed25519: Ed25519
  lists: MemberLists
  manifest: () => Manifest
  /** The epoch in which the stored lists were last complete; null for a new store. */
  completeIn: number | null
  /** Makes the lists durable, together with that epoch. */
  save: (completeIn: number | null) => Promise<void>
  now: () => number
  /** Runs the work that one sender causes, at a pace that leaves time for other work. */
  pace: <T>(sender: string, work: () => Promise<T>) => Promise<T>
}

export class ListKeeper {
  #completeIn: number | null
  /** The signer set for which `#heard` and `#tried` count. */
  #base: Id | undefined
  readonly #heard = new Set<Id>()
  readonly #tried = new Set<Id>()
  #heardEnoughAt: number | undefined
  #saved: string
  readonly #writes = createSerialQueue()

  constructor(private readonly options: ListKeeperOptions) {
    this.#completeIn = options.completeIn
    this.#saved = this.#state
  }

  /**
   * Whether the lists may lack a revocation that a quorum has stored. A signer that has lost its
   * records begins again in an earlier epoch, whose members may have left since.
   */
  get isWaiting(): boolean {
    return this.#completeIn === null || this.options.manifest().epoch < this.#completeIn
  }

  get others(): SignerEntry[] {
    return this.options
      .manifest()
      .signers.filter(({ publicKey }) => !equalBytes(publicKey, this.options.self.publicKey))
  }

  /** The signers that a waiting one has not heard yet. */
  get unheard(): SignerEntry[] {
    return this.others.filter((signer) => !this.#heard.has(listIdOf(signer)))
  }

  get greeting(): Greeting {
    const manifest = this.options.manifest()
    return { epoch: manifest.epoch, base: operatorBaseOf(manifest), digests: this.options.lists.digestsIn(manifest) }
  }

  /** Throws `NOT_FOUND` unless the list belongs to a member or to a member's successor. */
  listWithId(id: string): MemberList {
    const list = this.options.lists.keptIn(this.options.manifest()).find((kept) => kept.id === id)
    if (list) return list
    throw new MusigError('NOT_FOUND', 'this signer keeps no such list; its key may not be a member in this epoch')
  }

  /** Stores statements that a command or another signer has sent. Throws `NOT_FOUND` or `BAD_INPUT`. */
  async receive(sender: string, id: string, statements: unknown): Promise<void> {
    if (!(await this.#merge(sender, this.listWithId(id), statements)))
      throw new MusigError('BAD_INPUT', 'a statement is malformed, or is not signed by the owner of the list')
  }

  /** Answers another signer. One that holds nothing new has been heard, even if this signer cannot dial it. */
  async onGreeting(signer: SignerEntry, greeting: unknown): Promise<Greeting> {
    const { base, digests } = (greeting ?? {}) as Partial<Greeting>
    const [own, theirs] = [this.greeting, readDigests(digests)]
    const members = this.options.manifest().signers.map(listIdOf)
    if (members.every((id) => theirs[id] === own.digests[id])) this.#count(this.#heard, signer, base)
    await this.review()
    return own
  }

  /** Exchanges the lists that differ, and returns the other signer's greeting. Throws the errors of `other`. */
  async exchangeWith(signer: SignerEntry, other: OtherSigner): Promise<unknown> {
    const { lists, manifest, self } = this.options
    const own = this.greeting
    const greeting = await other.greet(own)
    // A signer of the previous release has no lists to wait for (MEMBER-7).
    const { base, digests } = (greeting === undefined ? { base: own.base } : (greeting ?? {})) as Partial<Greeting>
    const theirs = readDigests(digests)
    await pullLists(lists, manifest(), theirs, other.read, (list, json) => this.#merge(listIdOf(signer), list, json))
    // Lists that were fetched for an earlier signer set may lack those of the present members.
    if (base === own.base) this.#count(this.#heard, signer, base)
    this.#count(this.#tried, signer, own.base)
    await this.review()
    // An added signer is not in its own manifest until it has caught up, for which the others need its address.
    const hasPushed = await pushLists([...new Set([lists.of(self), ...lists.keptIn(manifest())])], theirs, other.write)
    const hasPulled = Object.entries(this.greeting.digests).some(([id, digest]) => own.digests[id] !== digest)
    // The second greeting shows the other signer that it has heard this one.
    if (greeting !== undefined && (hasPushed || hasPulled)) await other.greet(this.greeting)
    return greeting
  }

  /** A signer of the previous release never greets, so one that cannot be dialled is heard through its link. */
  onLinkWithoutLists(signer: SignerEntry): void {
    this.#count(this.#heard, signer, operatorBaseOf(this.options.manifest()))
  }

  /** Call this at the start if the store has lost records. Its lists may then be those of a backup. */
  onLostRecords(): void {
    this.#completeIn = null
  }

  onUnreachable(signer: SignerEntry): void {
    this.#count(this.#tried, signer, operatorBaseOf(this.options.manifest()))
  }

  /**
   * Signs whatever of its announcement the signer's list lacks, and returns whether there was any. A
   * token that was removed stays removed, whichever backup the announcement comes from.
   */
  announce({ link, api, tokens }: Announcement): boolean {
    const { lists, self, ed25519 } = this.options
    const own = lists.of(self)
    const contents: Content[] = tokens.filter((token) => !own.statementOn(entryId(token))).map(additionOf)
    const known = own.get('addresses')
    const counter = known ? known.counter + 1 : 0
    if ((known?.link !== link || known.api !== api) && Number.isSafeInteger(counter))
      contents.push({ type: 'addresses', counter, link, api })
    const before = lists.version
    lists.add(
      self,
      contents.map((content) => signStatement(ed25519, lists.clusterId, self, content)),
    )
    return lists.version !== before
  }

  /** Follows the signer set, ends the wait once enough signers were heard (MEMBER-5), and saves what has changed. */
  async review(): Promise<void> {
    const { lists, now, self } = this.options
    const manifest = this.options.manifest()
    this.#followSignerSet()
    // An added signer that is not in its own manifest yet knows that these signers may have left.
    const isMember = signerIndexOf(manifest, self.publicKey) >= 0
    if (this.isWaiting && isMember && this.#heard.size + 1 >= listQuorum(manifest)) {
      this.#heardEnoughAt ??= now()
      const hasStragglers = this.unheard.some((signer) => !this.#tried.has(listIdOf(signer)))
      if (!hasStragglers || now() - this.#heardEnoughAt >= STRAGGLER_MS) this.#completeIn = manifest.epoch
    }
    if (!this.isWaiting) lists.prune(manifest)
    await this.#flush()
  }

  #followSignerSet(): void {
    const manifest = this.options.manifest()
    if (this.#base === operatorBaseOf(manifest)) return
    this.#base = operatorBaseOf(manifest)
    this.#heard.clear()
    this.#tried.clear()
    this.#heardEnoughAt = undefined
    if (!this.isWaiting) this.#completeIn = manifest.epoch
  }

  /** A new store begins with the founders, so only a signer that has the same signer set counts. */
  #count(signers: Set<Id>, signer: SignerEntry, base: unknown): void {
    this.#followSignerSet()
    const id = listIdOf(signer)
    if (base === this.#base && this.others.some((other) => listIdOf(other) === id)) signers.add(id)
  }

  #merge(sender: string, { author }: MemberList, statements: unknown): Promise<boolean> {
    return this.options.pace(sender, async () => {
      const isValid = await this.options.lists.merge(author, statements)
      await this.#flush()
      return isValid
    })
  }

  get #state(): string {
    return `${this.options.lists.version} ${this.#completeIn}`
  }

  #flush(): Promise<void> {
    return this.#writes(async () => {
      const state = this.#state
      if (state === this.#saved) return
      await this.options.save(this.#completeIn)
      this.#saved = state
    })
  }
}
