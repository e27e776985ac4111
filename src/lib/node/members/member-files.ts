/** The files that go with the members' lists: those in a node's store, and a signer's announcement. */

import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import type { Ed25519 } from '../../base/bls/backend.js'
import { equalBytes, type Id } from '../../base/bytes.js'
import { bytes, type Decoded, fromJson, list, nullable, object, toJson, uint } from '../../base/codec.js'
import { reasonOf } from '../../base/errors.js'
import { tokenCodec } from '../../protocol/members/entries.js'
import { MemberLists } from '../../protocol/members/member-lists.js'
import { addressFields } from '../../protocol/members/statements.js'
import { LIMITS } from '../../protocol/model/protocol-limits.js'
import { writePrivateFile } from '../../system/private-files.js'
import { readLimited } from '../../system/size-limited-read.js'
import { readJsonFile } from '../process/config-files.js'
import type { Announcement } from './list-keeper.js'

const LISTS_FILE = 'members.json'
/** Enough for full lists of a third of the largest cluster. */
const MAX_STORED_BYTES = 500 * 1024 * 1024

export interface StoredLists {
  lists: MemberLists
  /** The epoch in which the lists were last complete; null if they never were. */
  completeIn: number | null
  save: (completeIn: number | null) => Promise<void>
}

/** Reads the lists in a folder. Other nodes have them too, so a damaged file counts as a missing one. */
export async function openStoredLists(
  folder: string,
  clusterId: Id,
  ed25519: Ed25519,
  warn: (message: string) => void,
): Promise<StoredLists> {
  const file = join(folder, LISTS_FILE)
  const lists = new MemberLists(clusterId, ed25519, yieldToEventLoop)
  const save = (completeIn: number | null) =>
    writePrivateFile(file, JSON.stringify({ schema: 1, clusterId, completeIn, lists: lists.toJson() }), {
      replace: true,
    })
  if (!existsSync(file)) return { lists, completeIn: null, save }
  try {
    const stored = JSON.parse(String(await readLimited(file, MAX_STORED_BYTES)))
    if (stored.clusterId !== clusterId) throw new Error('it belongs to another cluster')
    const completeIn = fromJson(nullable(uint()), stored.completeIn, 'completeIn')
    lists.restore(stored.lists, 'lists')
    return { lists, completeIn, save }
  } catch (error) {
    warn(`${file} is ignored, and the lists are fetched again: ${reasonOf(error)}`)
    return { lists, completeIn: null, save }
  }
}

/** The file beside a signer's addresses file, with what `musig deploy` wants that signer to put into its list. */
export const ANNOUNCEMENTS_FILE = 'announcements.json'

const announcementsCodec = list(
  object(
    { publicKey: bytes(48), tokens: list(tokenCodec, 2) },
    // A signer in a container cannot tell at which addresses others reach it.
    { addresses: object(addressFields) },
  ),
  LIMITS.signers,
)
export type Announcements = Decoded<typeof announcementsCodec>

/** Returns none if there is no such file. Throws `NOT_FOUND`, `BAD_INPUT` or `BAD_ENCODING`. */
export async function readAnnouncements(addressesFile: string): Promise<Announcements> {
  const file = join(dirname(addressesFile), ANNOUNCEMENTS_FILE)
  return existsSync(file) ? fromJson(announcementsCodec, await readJsonFile(file), file) : []
}

/** Returns what a signer with these advertised addresses puts into its list. Throws like `readAnnouncements`. */
export async function announcementOf(
  addressesFile: string,
  publicKey: Uint8Array,
  link: URL,
  api: URL,
): Promise<Announcement> {
  const own = (await readAnnouncements(addressesFile)).find((one) => equalBytes(one.publicKey, publicKey))
  const isApiRemote = api.protocol === 'https:' && !['0.0.0.0', '[::]'].includes(api.hostname)
  return { link: link.origin, api: isApiRemote ? api.origin : null, ...own?.addresses, tokens: own?.tokens ?? [] }
}

export async function writeAnnouncements(folder: string, announcements: Announcements): Promise<void> {
  const text = JSON.stringify(toJson(announcementsCodec, announcements), null, 2)
  await writePrivateFile(join(folder, ANNOUNCEMENTS_FILE), `${text}\n`, { replace: true })
}
