/**
 * The tokens and peers that a running node accepts: those of its access file and those of the
 * current members' lists (protocol/members.md, *What a signer accepts*).
 */
import { type Id, toHex } from '../../../base/bytes.js'
import { dropOldest, getOrAdd } from '../../../base/collections.js'
import { type Entry, entryId, isToken, type KnownPeer, type KnownToken } from '../../../protocol/members/entries.js'
import {
  entriesOfFile,
  listedEntries,
  type Membership,
  type OwnedEntry,
} from '../../../protocol/members/owned-entries.js'
import type { PeerList } from '../../links/transport-options.js'
import { type AcceptedToken, acceptedToken, shareOf, type TokenForm, tokensForForm } from './accepted-token.js'
import { digestOfKey } from './token-digests.js'
import { watchAccess } from './token-file.js'

/** What a signer knows about its cluster's members. */
export interface Members extends Membership {
  /** Whether the lists may still lack a revocation. */
  readonly isWaiting: boolean
  readonly ignoresFile: boolean
  recordUse(id: Id): void
}

/** The entries of one kind by their ids, which are built again whenever a source changes. */
class EntryTable<E extends Entry> {
  #sources: readonly unknown[] = []
  #byId = new Map<Id, OwnedEntry<E>[]>()

  constructor(
    private readonly file: () => readonly E[],
    private readonly isOfKind: (entry: Entry) => entry is E,
    private readonly onIgnoredFile: () => void = () => {},
  ) {}

  entriesFor(members: Members | undefined): ReadonlyMap<Id, readonly OwnedEntry<E>[]> {
    const [file, manifest, lists] = [this.file(), members?.manifest, members?.lists]
    const sources = this.#sources
    if (sources[0] === file && sources[1] === manifest && sources[2] === lists && sources[3] === lists?.version)
      return this.#byId
    this.#sources = [file, manifest, lists, lists?.version]
    if (members?.ignoresFile && file.length > 0 && sources[0] !== file) this.onIgnoredFile()
    const ofFile = members
      ? entriesOfFile(members.ignoresFile ? [] : file, members).filter(({ hasEnded }) => !hasEnded)
      : file.map((entry) => ({ entry }))
    this.#byId = new Map()
    for (const { entry, owner } of [...(members ? listedEntries(members) : []), ...ofFile] as OwnedEntry[]) {
      if (!this.isOfKind(entry)) continue
      const others = getOrAdd(this.#byId, entryId(entry), () => [])
      // Of two entries of one owner, or of one file, the first counts.
      if (!others.some((other) => shareOf([other]) === shareOf([{ entry, owner }]))) others.push({ entry, owner })
    }
    return this.#byId
  }
}

const NO_ENTRIES: never[] = []
/** How many tokens keep their rate limits' counts. */
const MAX_REMEMBERED = 65_536

/** Returns the peers that a running signer admits. */
export function watchPeerList(
  file: string | undefined,
  warn: (message: string) => void,
  members: () => Members | undefined = () => undefined,
): PeerList {
  const watched = file === undefined ? undefined : watchAccess(file, 'peers', warn)
  const table = new EntryTable(
    () => watched?.content ?? NO_ENTRIES,
    (entry): entry is KnownPeer => !isToken(entry),
  )
  const entriesOf = (key: Id) => table.entriesFor(members()).get(key) ?? []
  return {
    has(key) {
      const isAdmitted = !members()?.isWaiting && entriesOf(key).length > 0
      if (isAdmitted) members()?.recordUse(key)
      return isAdmitted
    },
    nameOf: (key) => entriesOf(key)[0]?.entry.name,
    shareOf: (key) => shareOf(entriesOf(key)),
    lacksFile: file === undefined,
  }
}

/** The tokens that a running node accepts. Follows the access file and the members' lists. */
export class TokenRegistry {
  /** A signer sets this when it starts. Without it, only the file counts. */
  members: Members | undefined
  readonly #table: EntryTable<KnownToken>
  /** Rate limits are kept by the identity of these objects, so a change of another entry must not replace one. */
  readonly #accepted = new Map<string, { token: AcceptedToken; text: string; from: readonly unknown[] }>()
  #origins: { from: unknown; all: Set<string> } | undefined
  #memberDigests: { from: unknown; all: Set<Id> } | undefined
  readonly #exposed = new WeakSet<object>()
  /** The ids of the tokens that users have shown without a ticket. They outlast a reload of the file. */
  readonly #public = new Set<Id>()
  readonly #distrusted = new WeakSet<KnownToken>()

  /** `warn` is called if the file is missing or becomes unreadable. Its tokens are then rejected. */
  constructor(
    file: string | undefined,
    private readonly warn: (message: string) => void,
  ) {
    const watched = file === undefined ? undefined : watchAccess(file, 'tokens', warn)
    this.#table = new EntryTable(
      () => watched?.content ?? NO_ENTRIES,
      isToken,
      () =>
        warn(`${file} is ignored since “musig access ignore-file”; add tokens with: musig access add --cluster NAME`),
    )
  }

  get #entries(): ReadonlyMap<Id, readonly OwnedEntry<KnownToken>[]> {
    return this.#table.entriesFor(this.members)
  }

  get size(): number {
    return this.#entries.size
  }

  /** Returns the rights of the token with this digest when it is shown in this form, or undefined if it is unknown. */
  find(digest: Uint8Array, form: TokenForm = 'header'): AcceptedToken | undefined {
    const id = toHex(digest)
    const from = this.#entries.get(id)
    if (!from) return undefined
    const name = from.length === 1 ? id : `${id} ${form}`
    const known = this.#accepted.get(name)
    if (known?.from === from) return known.token
    const fresh = acceptedToken(id, tokensForForm(from, form))
    const text = JSON.stringify(fresh)
    const token = known?.text === text ? known.token : fresh
    dropOldest(this.#accepted.set(name, { token, text, from }), MAX_REMEMBERED)
    return token
  }

  /** Whether this is the digest of a credential that a current member has made from its link key. */
  isOfMember(digest: Uint8Array): boolean {
    const manifest = this.members?.lists && this.members.manifest
    if (!manifest) return false
    if (this.#memberDigests?.from !== manifest)
      this.#memberDigests = {
        from: manifest,
        all: new Set(manifest.signers.map(({ linkKey }) => toHex(digestOfKey(linkKey)))),
      }
    return this.#memberDigests.all.has(toHex(digest))
  }

  /** Warns that a caller has sent the token itself, once for each version of its entry. */
  reportExposed(known: Pick<KnownToken, 'name'>): void {
    if (this.#exposed.has(known)) return
    this.#exposed.add(known)
    this.warn(
      `a caller sent the token “${known.name}” instead of a credential, so a signer that receives it can use it at the others; replace the token, and use it through an up-to-date client or musig access credentials`,
    )
  }

  markPublic({ id }: AcceptedToken): void {
    this.#public.add(id)
  }

  /**
   * Whether the accounts in a token's tickets count. Every visitor of a page that holds the token
   * could invent accounts, and get the quotas of each. Warns once for each version of its entry.
   */
  vouchesForAccounts(known: AcceptedToken): boolean {
    if (!known.isForGuests && !this.#public.has(known.id)) return true
    if (!this.#distrusted.has(known))
      this.warn(
        `the token “${known.name}” is read-only, has a quota for guests or is also used without tickets, so the accounts in its tickets are ignored; give the login server a secret token of its own`,
      )
    this.#distrusted.add(known)
    return false
  }

  /** Whether any token may be used by web pages of this origin. */
  allowsOrigin(origin: string): boolean {
    const entries = this.#entries
    if (this.#origins?.from !== entries) {
      const all = new Set([...entries.values()].flat().flatMap(({ entry }) => entry.origins ?? []))
      this.#origins = { from: entries, all }
    }
    return this.#origins.all.has(origin)
  }
}
