/** Brings the lists of two parties to the same content (protocol/members.md, *The exchange*). */
import type { Id } from '../../base/bytes.js'
import type { Manifest } from '../model/manifest.js'
import type { MemberList } from './member-list.js'
import type { ListDigests, MemberLists } from './member-lists.js'
import { LIST_LIMITS } from './statements.js'

/** Another signer's lists, in the form of JSON. */
export interface ListSource {
  read(list: Id): Promise<unknown>
  /** Resolves once the signer has stored the statements. */
  write(list: Id, statements: readonly unknown[]): Promise<unknown>
}

/** Returns the digests that another signer has reported, or none if they are malformed. */
export function readDigests(json: unknown): ListDigests {
  return typeof json === 'object' && json !== null ? (json as ListDigests) : {}
}

const differs = (digests: ListDigests, { id, digest }: MemberList) =>
  digests[id] !== undefined && digests[id] !== digest

/**
 * Fetches the lists that differ. An invalid statement ends only its own list. A member could otherwise
 * sign one that only some signers accept, and so keep those from ever finishing an exchange with the others.
 */
export async function pullLists(
  lists: MemberLists,
  manifest: Pick<Manifest, 'signers'>,
  digests: ListDigests,
  read: ListSource['read'],
  merge = (list: MemberList, json: unknown): Promise<unknown> => lists.merge(list.author, json),
): Promise<void> {
  const pull = async (list: MemberList) => differs(digests, list) && merge(list, await read(list.id))
  for (const signer of manifest.signers) await pull(lists.of(signer))
  // The members' lists say who their successors are.
  for (const list of lists.successorsIn(manifest)) await pull(list)
}

/** Sends the lists that differ, and returns whether there was one. */
export async function pushLists(
  lists: readonly MemberList[],
  digests: ListDigests,
  write: ListSource['write'],
): Promise<boolean> {
  const differing = lists.filter((list) => differs(digests, list))
  for (const list of differing) await sendList(list, write)
  return differing.length > 0
}

export async function sendList(list: MemberList, write: ListSource['write']): Promise<void> {
  const [statements, step] = [list.toJson(), LIST_LIMITS.statementsPerRequest]
  for (let start = 0; start < statements.length; start += step)
    await write(list.id, statements.slice(start, start + step))
}

/**
 * How many signers must have stored a statement before a command succeeds, and how many a new store
 * must have heard, counting itself. It is a quorum, but never all of several signers, because one
 * silent signer could then veto both (MEMBER-6).
 */
export function listQuorum({ n, quorum }: Pick<Manifest, 'n' | 'quorum'>): number {
  return Math.max(1, Math.min(quorum, n - 1))
}
