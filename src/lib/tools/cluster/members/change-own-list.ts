/** The changes that `musig access` makes to an operator's own list. */
import { existsSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { equalBytes, toHex } from '../../../base/bytes.js'
import { MusigError, shellWord } from '../../../base/errors.js'
import { excerpt, listOf } from '../../../base/normalize-user-input.js'
import { readToken } from '../../../client/platform/cluster-file.js'
import { digestOfNewToken, newToken } from '../../../node/api/access/token-digests.js'
import { checkNewToken } from '../../../node/api/access/token-file.js'
import { type Entry, entryId, isToken, type KnownPeer, type KnownToken } from '../../../protocol/members/entries.js'
import { listedEntries } from '../../../protocol/members/owned-entries.js'
import { additionOf, LIST_LIMITS, removalOf } from '../../../protocol/members/statements.js'
import { writePrivateFile } from '../../../system/private-files.js'
import { type ClusterFolder, clusterFlagSuffix } from '../cluster-folder.js'
import { type Delivery, describeLapses } from './cluster-lists.js'
import type { OwnList } from './own-list.js'

/** Additions stop here, so that the removal of an archive's token always fits. */
const MAX_ENTRIES = LIST_LIMITS.entries - 64
/** A running client notices a newly registered token within a second. */
const ADOPTION_MS = 2_000

/** A removed entry that still works, because another list or a file has it. */
export interface Survivor {
  name: string
  members: string[]
  /** The signers that say that their access files have it. */
  files: string[]
}

export const tokenFileFor = (name: string): string => `${name.replace(/[^\w.-]/g, '_')}.token`

/** Throws `NO_QUORUM` unless enough signers have stored a change. `next` says how to finish it. */
export function requireStored({ stored, lacking, needed }: Delivery, next = 'repeat the command'): void {
  if (stored.length >= needed) return
  throw new MusigError(
    'NO_QUORUM',
    `only ${stored.length} of the ${needed} needed signers have stored the change, and pass it on when they can. These lack it: ${describeLapses(lacking)}. To make sure of it, ${next}`,
  )
}

/** The id of the token in a file, if it holds one. */
export function tokenIdIn(file: string): string | undefined {
  return existsSync(file) ? toHex(digestOfNewToken(readToken(file))) : undefined
}

export function registeredTokenFile(folder: ClusterFolder): string {
  return folder.resolve(folder.read().tokenFile)
}

/** Adds a new token, and writes it to `out`. Repeating the command only sends the entry again. */
export async function addListedToken(own: OwnList, rights: Omit<KnownToken, 'sha256'>, out: string): Promise<Delivery> {
  const namesake = own.entries.find(({ name }) => name === rights.name)
  const isRepeat = namesake && tokenIdIn(out) === entryId(namesake) && haveSameRights(namesake, rights)
  if (isRepeat) return own.send()
  const { token, sha256 } = newToken()
  const entry = { ...rights, sha256 }
  checkNewToken(entry)
  checkAddition(own, entry)
  own.check(additionOf(entry))
  await writePrivateFile(out, `${token}\n`)
  await own.sign([additionOf(entry)])
  return own.send()
}

export async function addListedPeer(own: OwnList, peer: KnownPeer): Promise<Delivery> {
  const listed = own.entries.find((entry) => entryId(entry) === peer.key)
  if (listed?.name === peer.name) return own.send()
  if (listed) throw new MusigError('ALREADY_EXISTS', `your list already has this key, as “${listed.name}”`)
  checkAddition(own, peer)
  await own.sign([additionOf(peer)])
  return own.send()
}

/** Removes all of the member's entries with this name or id. Repeating the command only sends the removal again. */
export async function removeListed(
  own: OwnList,
  typed: string,
): Promise<{ delivery: Delivery; survivors: Survivor[] }> {
  const entries = select(own.entries, typed)
  const earlier = own.list.statements.flatMap(({ content }) => (content.type === 'removal' ? content : []))
  const removed = entries.length > 0 ? entries.map(identify) : earlier.filter((one) => matches(one, typed))
  if (removed.length === 0) throw notOwn(own, typed)
  await signRemovals(own, entries)
  return { delivery: await own.send(), survivors: survivorsOf(own, removed) }
}

export interface Rotation {
  /** The new tokens. */
  tokens: { name: string; file: string; isRegistered: boolean }[]
  delivery: Delivery
  survivors: Survivor[]
}

/**
 * Replaces tokens by new ones with the same names and rights. Each new token is saved before the
 * signers learn of it, and accepted before the old one ends, so no failure leaves its holder without one.
 */
export async function rotateListed(
  own: OwnList,
  names: readonly string[],
  { out, keepsOld }: { out: string | undefined; keepsOld: boolean },
): Promise<Rotation> {
  const registeredFile = registeredTokenFile(own.folder)
  const registered = tokenIdIn(registeredFile)
  const plans = [...new Set(names)].map((typed) => {
    const old = select(own.entries, typed).filter(isToken)
    const model = modelAmong(own, old, typed)
    const file = out ?? tokenFileFor(model.name)
    const holds = (id: string | undefined) => old.some((one) => entryId(one) === id)
    if (existsSync(file) && !holds(tokenIdIn(file)))
      throw new MusigError(
        'ALREADY_EXISTS',
        `${file} holds another token; move it away, or give another file with --out`,
      )
    const { token, sha256 } = newToken()
    return { old, file, token, entry: { ...model, sha256 }, isRegistered: holds(registered) }
  })
  checkRoom(own, plans.length)
  for (const { entry } of plans) own.check(additionOf(entry))
  for (const { file, token } of plans) await writePrivateFile(file, `${token}\n`, { replace: true })
  await own.sign(plans.map(({ entry }) => additionOf(entry)))
  let delivery = await own.send()
  const ofRegistration = plans.find(({ isRegistered }) => isRegistered)
  if (ofRegistration) await writePrivateFile(registeredFile, `${ofRegistration.token}\n`, { replace: true })
  const ending = keepsOld ? [] : plans.flatMap(({ old }) => old)
  if (ending.length > 0) {
    await signRemovals(own, ending)
    if (ofRegistration) await sleep(ADOPTION_MS)
    delivery = await own.send()
  }
  const tokens = plans.map(({ entry: { name }, file, isRegistered }) => ({ name, file, isRegistered }))
  return { tokens, delivery, survivors: survivorsOf(own, ending.map(identify)) }
}

/** Signs entries of the access files into the member's list, together with the tokens that an archive has issued to it. */
export async function claimEntries(
  own: OwnList,
  names: readonly string[],
): Promise<{ claimed: Entry[]; delivery: Delivery }> {
  const inFiles = own.believedFileEntries
  // If the signers' files differ, the member's own one decides.
  const ofOwnSigner = inFiles.filter(({ at }) => at.includes(own.member)).map(({ entry }) => entry)
  const named = names.flatMap((typed) => {
    const found = [ofOwnSigner, inFiles.map(({ entry }) => entry), own.list.entries].map((some) => select(some, typed))
    const entries = found.find((some) => some.length > 0)
    if (entries) return entries
    throw new MusigError(
      'NOT_FOUND',
      `the signers’ access files have no entry “${excerpt(typed)}”; see: musig access list${clusterFlagSuffix(own.folder.name)}`,
    )
  })
  const issued = own.entries.filter((entry) => !own.list.statementOn(entryId(entry)))
  const hasOwnReport = own.cluster.reports.some(({ signer }) => signer === own.member)
  const wanted = [
    ...issued.filter((entry) => !hasOwnReport || select(ofOwnSigner, entryId(entry)).length > 0),
    ...named,
  ]
  const claimed = [...new Map(wanted.map((entry) => [entryId(entry), entry])).values()]
  const revoked = claimed.find((entry) => own.list.hasRemoved(entryId(entry)))
  if (revoked) throw new MusigError('BAD_INPUT', `you have revoked “${revoked.name}”, and that is permanent`)
  const fresh = claimed.filter((entry) => !own.list.statementOn(entryId(entry)))
  checkRoom(own, fresh.length)
  await own.sign(fresh.map(additionOf))
  return { claimed, delivery: await own.send() }
}

/** Makes the member's signer ignore its access file. Throws `BAD_INPUT` if that would end an entry, unless `force` is set. */
export async function ignoreOwnFile(own: OwnList, force: boolean): Promise<Delivery> {
  const { cluster, member } = own
  if (!force && !cluster.reports.some(({ signer }) => signer === member))
    throw new MusigError('UNREACHABLE', 'your signer has not said what its file holds; start it, or give --force')
  const listed = new Set(listedEntries(cluster).map(({ entry }) => entryId(entry)))
  // Any member can remove any id, so another's removal does not show that nobody needs the entry.
  const ending = cluster.fileEntries.flatMap(({ entry, at }) => {
    const id = entryId(entry)
    if (!at.includes(member) || listed.has(id) || own.list.hasRemoved(id)) return []
    const revokers = cluster.manifest.signers.filter((signer) => cluster.lists.of(signer).hasRemoved(id))
    return `“${entry.name}”${revokers.length > 0 ? ` (revoked by ${listOf(revokers.map(({ name }) => name))})` : ''}`
  })
  if (!force && ending.length > 0)
    throw new MusigError(
      'BAD_INPUT',
      `your signer would stop accepting ${listOf(ending)}, which no member lists; have their owners run musig access claim, or give --force if they are meant to end`,
    )
  await own.sign([{ type: 'no-file' }])
  return own.send()
}

/** A successor that was given an entry would otherwise bring it back. */
async function signRemovals(own: OwnList, entries: readonly Entry[]): Promise<void> {
  await own.sign(entries.map(removalOf))
  const successor = own.successorList
  const inherited = successor?.entries.filter((entry) => own.list.hasRemoved(entryId(entry))) ?? []
  const key = successor && inherited.length > 0 ? await own.openSuccessorKey(successor.author) : undefined
  if (key) await own.sign(inherited.map(removalOf), key)
}

type Identified = { id: string; name: string }
const identify = (entry: Entry): Identified => ({ id: entryId(entry), name: entry.name })
const matches = ({ id, name }: Identified, typed: string) =>
  name === typed || (/^[0-9a-f]{8,}$/.test(typed) && id.startsWith(typed))

/** A name selects all entries that have it, because the thief of a key can add a namesake. */
function select(entries: readonly Entry[], typed: string): Entry[] {
  return entries.filter((entry) => matches(identify(entry), typed))
}

function survivorsOf({ cluster, successorList, member }: OwnList, removed: readonly Identified[]): Survivor[] {
  const pending = (successorList?.entries ?? []).map((entry) => ({
    entry,
    owner: { name: `the successor of ${member.name}` },
  }))
  const [listed, inFiles] = [[...listedEntries(cluster), ...pending], cluster.fileEntries]
  return removed.flatMap(({ id, name }) => {
    const members = listed.filter(({ entry }) => entryId(entry) === id).map(({ owner }) => owner.name)
    const files = inFiles
      .filter(({ entry }) => entryId(entry) === id)
      .flatMap(({ at }) => at.map((signer) => signer.name))
    return members.length + files.length > 0 ? [{ name, members, files }] : []
  })
}

/** Returns the token whose rights a new one gets. A namesake that a thief has added must not raise them. */
function modelAmong(own: OwnList, tokens: readonly KnownToken[], typed: string): KnownToken {
  const signedHere = tokens.filter((token) => own.isSignedHere(entryId(token)))
  const [model, ...others] = signedHere.length > 0 ? signedHere : tokens
  if (!model) throw notOwn(own, typed, 'token')
  if (others.every((other) => haveSameRights(model, other))) return model
  throw new MusigError(
    'BAD_INPUT',
    `you have several tokens “${excerpt(typed)}” with different rights; give the id of one instead, from: musig access list${clusterFlagSuffix(own.folder.name)}`,
  )
}

function haveSameRights(one: object, other: object): boolean {
  const textOf = (rights: object) =>
    JSON.stringify(
      Object.entries(rights)
        .filter(([field]) => field !== 'sha256')
        .sort(),
    )
  return textOf(one) === textOf(other)
}

function checkAddition(own: OwnList, entry: Entry): void {
  const at = clusterFlagSuffix(own.folder.name)
  if (own.entries.some(({ name }) => name === entry.name))
    throw new MusigError(
      'ALREADY_EXISTS',
      `your list already has “${entry.name}”; choose another name, or revoke it first with: musig access remove ${shellWord(entry.name)}${at}`,
    )
  if (own.list.hasRemoved(entryId(entry)))
    throw new MusigError(
      'BAD_INPUT',
      'you have revoked this key, and that is permanent; deploy the peer with a new key',
    )
  checkRoom(own, 1)
}

function checkRoom({ list }: OwnList, additions: number): void {
  if (additions > 0 && list.size + additions > MAX_ENTRIES)
    throw new MusigError(
      'BAD_INPUT',
      `your list has ${list.size} entries, including revoked ones, and can have ${MAX_ENTRIES}; a new key starts a list without the revoked ones: musig manifest propose --replace`,
    )
}

function notOwn({ cluster, member, folder }: OwnList, typed: string, kind = 'token or peer'): MusigError {
  const isNamed = ({ entry }: { entry: Entry }) => matches(identify(entry), typed)
  const owners = [...listedEntries(cluster), ...cluster.fileEntries]
    .filter(isNamed)
    .flatMap(({ owner }) => (owner && !equalBytes(owner.publicKey, member.publicKey) ? owner.name : []))
  const at = clusterFlagSuffix(folder.name)
  const advice =
    owners.length > 0
      ? `it belongs to ${listOf([...new Set(owners)])}, and only its owner can change it`
      : cluster.fileEntries.some(isNamed)
        ? `it is in access files, so first run: musig access claim ${shellWord(typed)}${at}`
        : `see: musig access list${at}`
  return new MusigError('NOT_FOUND', `your list has no ${kind} “${excerpt(typed)}”; ${advice}`)
}
