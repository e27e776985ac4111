/** Decides which tokens and peers count, and to whom they belong (protocol/members.md, *What a signer accepts*). */
import { equalBytes } from '../../base/bytes.js'
import type { Manifest, SignerEntry } from '../model/manifest.js'
import { type Entry, entryId, isToken, ownTokenNames } from './entries.js'
import type { MemberLists } from './member-lists.js'

export interface Membership {
  genesis: Pick<Manifest, 'signers'>
  manifest: Pick<Manifest, 'signers'>
  /** Absent in a cluster whose links do not use TLS. */
  lists?: MemberLists | undefined
}

export interface OwnedEntry<E extends Entry = Entry> {
  entry: E
  /** Absent for an entry of an access file that belongs to no member. */
  owner?: SignerEntry | undefined
}

/** The entries of the current members' lists. */
export function listedEntries({ manifest, lists }: Membership): (OwnedEntry & { owner: SignerEntry })[] {
  return lists ? manifest.signers.flatMap((owner) => lists.of(owner).entries.map((entry) => ({ entry, owner }))) : []
}

/** The signers of one process share their genesis manifest. */
const foundersByToken = new WeakMap<object, Map<string, SignerEntry>>()

/**
 * Gives the entries of an access file their owners. The tokens that an archive has issued to a
 * founder belong to that founder's key, and not to its name, so they end with that key (MEMBER-4).
 */
export function entriesOfFile<E extends Entry>(
  entries: readonly E[],
  { genesis, manifest, lists }: Membership,
): (OwnedEntry<E> & { hasEnded: boolean })[] {
  if (entries.length === 0) return []
  const founders =
    foundersByToken.get(genesis) ??
    new Map(genesis.signers.flatMap((signer) => ownTokenNames(signer).map((name) => [name, signer])))
  foundersByToken.set(genesis, founders)
  return entries.map((entry) => {
    const owner = isToken(entry) ? founders.get(entry.name) : undefined
    if (!owner) return { entry, hasEnded: false }
    const hasLeft = !manifest.signers.some(({ publicKey }) => equalBytes(publicKey, owner.publicKey))
    return { entry, owner, hasEnded: hasLeft || lists?.of(owner).hasRemoved(entryId(entry)) === true }
  })
}
