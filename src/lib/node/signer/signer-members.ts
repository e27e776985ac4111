/** Runs the members' lists in a signer whose links use TLS: their store, their exchange and their routes. */
import type { RequestListener } from 'node:http'
import { equalBytes, type Id } from '../../base/bytes.js'
import { present, reasonOf } from '../../base/errors.js'
import type { MembersResponse } from '../../protocol/contract/members.js'
import type { Journal } from '../../protocol/core/journal/journal.js'
import type { MemberLists } from '../../protocol/members/member-lists.js'
import { addressesResponse } from '../../protocol/members/signed-addresses.js'
import type { Manifest, SignerEntry } from '../../protocol/model/manifest.js'
import type { CancelTimer } from '../../system/clock.js'
import { checkEvery } from '../../system/periodic-check.js'
import { accessToJson, readAccessIfValid } from '../api/access/token-file.js'
import type { MemberRoutes } from '../api/route-handlers.js'
import { LastUse } from '../members/last-use.js'
import { KeepsNoLists, LINK_ROUTES, type LinkRequests } from '../members/link-requests.js'
import { type Announcement, ListKeeper } from '../members/list-keeper.js'
import { openStoredLists, type StoredLists } from '../members/member-files.js'
import { serveLinkRequests } from '../members/serve-link-requests.js'
import { CONTACT_TICK_MS, SignerContacts } from '../members/signer-contacts.js'
import { WorkPace } from '../members/work-pace.js'
import { epochAhead } from '../peer/signer-discovery.js'
import type { RunningSignerOptions } from './running-signer-options.js'

/** A crash forgets the uses of at most this time. */
const SAVE_USE_MS = 10_000
/** How often a signer repeats that it waits, or signs its addresses again because its list shows others. */
const REPEAT_MS = 10_000

type Options = Pick<RunningSignerOptions, 'config' | 'crypto' | 'log' | 'discovered'>

export class SignerMembers {
  readonly lists: MemberLists
  readonly keeper: ListKeeper
  readonly contacts: SignerContacts
  readonly onLinkRequest: RequestListener
  /** The owner sets these once the replica is open. */
  journal: (() => Journal) | undefined
  onAddress: (publicKey: Uint8Array, address: string) => void = () => {}
  capabilitiesOf: (publicKey: Uint8Array) => readonly string[] | undefined = () => undefined
  #timers: CancelTimer[] = []
  #announcedAt = Number.NEGATIVE_INFINITY
  #warnedAt = performance.now()
  readonly #logged = new Map<Id, Id>()
  #isStopped = false

  static async open(options: Options, announcement: Announcement): Promise<SignerMembers> {
    const { config, crypto, log } = options
    const stored = await openStoredLists(config.store, config.manifest.clusterId, crypto.ed25519, (line) =>
      log.warn(line),
    )
    return new SignerMembers(options, announcement, stored, await LastUse.open(config.store))
  }

  private constructor(
    private readonly options: Options,
    private readonly announcement: Announcement,
    stored: StoredLists,
    readonly lastUse: LastUse,
  ) {
    const { config, crypto, log } = options
    const { lists } = stored
    const [manifest, pace] = [() => this.manifest, new WorkPace().run]
    this.lists = lists
    const save = async (completeIn: number | null) => {
      // The next incarnation, or another process, may own the store by now.
      if (this.#isStopped) throw new Error('the signer is stopping')
      await stored.save(completeIn)
    }
    const now = () => performance.now()
    const keeper = new ListKeeper({ ...stored, save, self: config.key, ed25519: crypto.ed25519, manifest, pace, now })
    this.keeper = keeper
    this.contacts = new SignerContacts({
      ...{ lists, log, manifest, linkSecretKey: config.key.linkSecretKey, configured: config.addresses },
      signers: () => keeper.others,
      visit: (signer, requests) => this.#exchangeWith(signer, requests),
      onUnreachable: (signer) => keeper.onUnreachable(signer),
      isUrgent: () => keeper.isWaiting,
      onAddress: (publicKey, address) => this.onAddress(publicKey, address),
    })
    this.onLinkRequest = serveLinkRequests({
      ...{ keeper, lists, manifest, pace, store: config.store },
      journal: () => this.#journal,
      admitsPeer: (key) => config.peerList?.has(key) === true,
    })
    for (const list of lists.all) this.#logged.set(list.id, list.digest)
  }

  /** The latest manifest that the signer has verified. A halted application does not delay it. */
  get manifest(): Manifest {
    const { manifest } = this.#journal
    return epochAhead(this.options.discovered, manifest) ?? manifest
  }

  get #journal(): Journal {
    return present(this.journal, 'the journal of the open replica')()
  }

  /** Whether the signer's operator has declared that its access file no longer counts. */
  get ignoresFile(): boolean {
    return this.lists.of(this.options.config.key).get('no-file') !== undefined
  }

  get routes(): MemberRoutes {
    const { keeper, lists, lastUse } = this
    return {
      summary: (): MembersResponse => ({
        digests: keeper.greeting.digests,
        file: accessToJson(readAccessIfValid(this.ignoresFile ? undefined : this.options.config.access)),
        ...lastUse.report,
      }),
      read: (id) => ({ statements: keeper.listWithId(id).toJson() }),
      write: (sender, id, statements) => keeper.receive(sender, id, statements),
      addresses: () => addressesResponse(lists, this.manifest),
    }
  }

  start(): void {
    this.#timers = [
      checkEvery(CONTACT_TICK_MS, () => this.#tick()),
      checkEvery(SAVE_USE_MS, () => void this.#saveUse()),
    ]
    this.#tick()
  }

  stop(): void {
    for (const cancel of this.#timers) cancel()
    this.contacts.stop()
  }

  /** Resolves when nothing more is written to the store. */
  async close(): Promise<void> {
    if (this.#timers.length > 0) await Promise.all([this.#review(), this.#saveUse()])
    this.#isStopped = true
  }

  #tick(): void {
    const now = performance.now()
    if (now - this.#announcedAt >= REPEAT_MS || this.keeper.isWaiting) this.#announce(now)
    for (const signer of this.keeper.isWaiting ? this.keeper.unheard : [])
      if (this.capabilitiesOf(signer.publicKey)?.includes('member-lists') === false)
        this.keeper.onLinkWithoutLists(signer)
    void this.#review()
    this.contacts.visitDue()
    this.#logChanges()
    if (!this.keeper.isWaiting || now - this.#warnedAt < REPEAT_MS) return
    this.#warnedAt = now
    this.options.log.warn(
      { unheard: this.keeper.unheard.map(({ name }) => name) },
      'this signer serves no data to tokens or peers until more signers have sent it the members’ lists',
    )
  }

  #announce(now: number): void {
    const isMember = this.manifest.signers.some(({ publicKey }) =>
      equalBytes(publicKey, this.options.config.key.publicKey),
    )
    // The list of a key that has left is dropped, and would be signed again and again.
    if (!(isMember || this.keeper.isWaiting) || !this.keeper.announce(this.announcement)) return
    this.#announcedAt = now
    this.contacts.hurry()
  }

  #logChanges(): void {
    for (const signer of this.manifest.signers) {
      const { id, digest, statements, size } = this.lists.of(signer)
      if (digest === this.#logged.get(id) || statements.length === 0) continue
      this.#logged.set(id, digest)
      this.options.log.info({ member: signer.name, entries: size, digest }, 'the list of a member has changed')
    }
  }

  #exchangeWith(signer: SignerEntry, requests: LinkRequests): Promise<unknown> {
    return this.keeper.exchangeWith(signer, {
      greet: (own) =>
        requests.json(LINK_ROUTES.greeting, own).catch((error: unknown) => {
          if (!(error instanceof KeepsNoLists)) throw error
        }),
      read: async (id) => ((await requests.json(LINK_ROUTES.list + id)) as { statements?: unknown }).statements,
      write: (id, statements) => requests.json(LINK_ROUTES.list + id, { statements }),
    })
  }

  #review(): Promise<void> {
    return this.keeper.review().catch((error: unknown) => this.#warnOfStore(error))
  }

  #saveUse(): Promise<void> {
    const isListed = (id: Id) => this.lists.all.some((list) => list.statementOn(id))
    return this.lastUse.save(isListed).catch((error: unknown) => this.#warnOfStore(error))
  }

  #warnOfStore(error: unknown): void {
    if (performance.now() - this.#warnedAt < REPEAT_MS) return
    this.#warnedAt = performance.now()
    this.options.log.warn({ reason: reasonOf(error) }, 'cannot store the members’ lists or their use')
  }
}
