/** What a change of the signers means for tokens and peers, and how a replacement keeps those of its operator. */
import { equalBytes, type Id } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { listOf } from '../../../base/normalize-user-input.js'
import { type Entry, entryId, isToken } from '../../../protocol/members/entries.js'
import type { MemberList } from '../../../protocol/members/member-list.js'
import { listedEntries } from '../../../protocol/members/owned-entries.js'
import { additionOf, type Content, removalOf } from '../../../protocol/members/statements.js'
import type { SignerEntry } from '../../../protocol/model/manifest.js'
import { addedSignerOf, type ReconfigurationStep, removedKeyOf } from '../../../protocol/model/reconfiguration.js'
import { resultThreshold } from '../../../protocol/results/proof.js'
import { ClusterFolder, clusterFlagSuffix } from '../cluster-folder.js'
import type { ClusterLocation } from '../open-cluster-client.js'
import { isRemoteCluster } from '../remote-cluster.js'
import { requireStored } from './change-own-list.js'
import { ClusterLists, describeLapses } from './cluster-lists.js'
import { type OwnKeys, OwnList, readSignedHere } from './own-list.js'
import { signerKeysIn } from './successor-key.js'

/** The most entries that one sentence names. */
const SHOWN_ENTRIES = 40
const SHOWN_ID_DIGITS = 8

export interface Departure {
  /** The entries that end with the step. */
  ending: Entry[]
  lines: string[]
  warnings: string[]
}

/**
 * Says which tokens and peers end with a step. With `keys`, it also says which of them this
 * machine would carry over to a successor. A failure to ask the signers is only a warning.
 */
export async function describeDeparture(
  location: ClusterLocation,
  step: ReconfigurationStep,
  keys?: Pick<OwnKeys, 'ring'>,
): Promise<Departure> {
  const folder = new ClusterFolder(location.home, location.cluster)
  const changesSigners = removedKeyOf(step) !== undefined || addedSignerOf(step) !== undefined
  if (!changesSigners || !isRemoteCluster(folder.read())) return { ending: [], lines: [], warnings: [] }
  const carried = new Set(keys && (await findCarried(folder, step, keys))?.entries.map(entryId))
  try {
    return await ClusterLists.with(folder, undefined, async (cluster) =>
      departureIn(cluster, step, carried, folder.name),
    )
  } catch (error) {
    if (!(error instanceof MusigError)) throw error
    return { ending: [], lines: [], warnings: [`the tokens and peers were not checked, because ${error.message}`] }
  }
}

function departureIn(cluster: ClusterLists, step: ReconfigurationStep, carried: Set<Id>, name: string): Departure {
  // A leaver could otherwise make the submitter's token look like its own, and so stop its eviction.
  if (cluster.reports.length < resultThreshold(cluster.manifest))
    throw new MusigError('UNREACHABLE', `too few signers have sent the lists: ${describeLapses(cluster.silent)}`)
  const [leavingKey, joiner] = [removedKeyOf(step), addedSignerOf(step)]
  const isLeaver = (signer: SignerEntry | undefined) => signer && leavingKey && equalBytes(signer.publicKey, leavingKey)
  const leaver = cluster.manifest.signers.find(isLeaver)
  const [listed, inFiles] = [listedEntries(cluster), cluster.fileEntries]
  const unique = (owned: readonly { entry: Entry }[]) => [
    ...new Map(owned.map(({ entry }) => [entryId(entry), entry])).values(),
  ]
  const ofOthers = new Set(listed.filter(({ owner }) => !isLeaver(owner)).map(({ entry }) => entryId(entry)))
  const ofLeaver = unique([...listed, ...inFiles].filter(({ owner }) => isLeaver(owner)))
  const shared = ofLeaver.filter((entry) => ofOthers.has(entryId(entry)))
  const kept = ofLeaver.filter((entry) => carried.has(entryId(entry)) && !ofOthers.has(entryId(entry)))
  const unlisted = ofLeaver.filter((entry) => !carried.has(entryId(entry)) && !ofOthers.has(entryId(entry)))
  // The leaver's own file leaves with it. An entry of another file stays, even if the leaver lists it too.
  const onlyInFiles = inFiles.filter(({ entry, at }) => !ofOthers.has(entryId(entry)) && !at.every(isLeaver))
  const unknownToJoiner = unique(onlyInFiles.filter(({ owner }) => !isLeaver(owner)))
  const stayInFiles = new Set(unknownToJoiner.map(entryId))
  const filed = unlisted.filter((entry) => stayInFiles.has(entryId(entry)))
  const ending = unlisted.filter((entry) => !stayInFiles.has(entryId(entry)))
  const unowned = unique(onlyInFiles.filter(({ owner }) => !owner))
  const at = clusterFlagSuffix(name)
  const sentence = (entries: readonly Entry[], text: (names: string) => string) =>
    entries.length > 0 ? [text(namesOf(entries, ofLeaver))] : []
  const lines = [
    ...(leaver
      ? [
          `These end with the key of ${leaver.name}: ${ending.length > 0 ? namesOf(ending, ofLeaver) : 'no tokens or peers'}`,
        ]
      : []),
    ...sentence(kept, (names) => `These pass to the new key, when this machine submits the change: ${names}`),
    ...sentence(shared, (names) => `These stay, because another member lists them too: ${names}`),
    ...sentence(filed, (names) => `These stay, because signers say that their access files have them too: ${names}`),
  ]
  const warnings = [
    ...sentence(
      leaver ? unowned : [],
      (names) => `these are in access files, belong to no member, and so stay: ${names}`,
    ),
    ...sentence(
      joiner ? unknownToJoiner : [],
      (names) =>
        `a new signer does not get the others’ access files, and so would refuse ${names}; their owners can run: musig access claim NAME${at}`,
    ),
  ]
  return { ending, lines, warnings }
}

/** A rotated token has the name of the old one, so a name that occurs twice in `all` gets its id. */
function namesOf(entries: readonly Entry[], all: readonly Entry[]): string {
  const names = entries.slice(0, SHOWN_ENTRIES).map((entry) => {
    const hasTwin = all.filter(({ name }) => name === entry.name).length > 1
    const id = hasTwin ? ` (${entryId(entry).slice(0, SHOWN_ID_DIGITS)})` : ''
    return `the ${isToken(entry) ? 'token' : 'peer'} “${entry.name}”${id}`
  })
  const more = entries.length - names.length
  return listOf(more > 0 ? [...names, `${more} more, which “musig access list” shows`] : names)
}

/**
 * Returns what this machine has signed with the key that a step replaces, if the keyring
 * has both keys. Whatever a thief has added is not in it, nor are the tokens that the old key yields.
 */
async function findCarried(
  folder: ClusterFolder,
  step: ReconfigurationStep,
  { ring }: Pick<OwnKeys, 'ring'>,
): Promise<MemberList | undefined> {
  if (step.type !== 'replace') return undefined
  const keys = await signerKeysIn(ring)
  const isHere = (publicKey: Uint8Array) => keys.some((key) => equalBytes(key.publicKey, publicKey))
  if (!isHere(step.publicKey) || !isHere(step.signer.publicKey)) return undefined
  const { lists } = await readSignedHere(folder)
  return lists.all.find(({ author }) => equalBytes(author.publicKey, step.publicKey))
}

/**
 * Gives the successor's list to the signers just before a replacement, so that the carried tokens
 * never stop working (MEMBER-9). Throws `NO_QUORUM`, and like `OwnList.with`.
 */
export async function carryEntries(location: ClusterLocation, step: ReconfigurationStep, keys: OwnKeys): Promise<void> {
  const folder = new ClusterFolder(location.home, location.cluster)
  const record = folder.read()
  if (step.type !== 'replace' || !isRemoteCluster(record)) return
  const carried = await findCarried(folder, step, keys)
  const [candidates, noFile] = [carried?.entries ?? [], carried?.get('no-file')]
  const old = (await signerKeysIn(keys.ring)).find(({ publicKey }) => equalBytes(publicKey, step.publicKey))
  const hasLeft = !folder.manifest(record).signers.some(({ publicKey }) => equalBytes(publicKey, step.publicKey))
  if ((candidates.length === 0 && !noFile) || hasLeft) return
  await OwnList.with(location, { ...keys, name: old?.name }, async (own) => {
    const key = await own.openSuccessorKey(step.signer)
    if (!key) return
    const { publicKey, linkKey } = step.signer
    const announced = own.list.get('successor')
    if (own.successorList !== own.cluster.lists.of(step.signer)) {
      const counter = Math.min(Number.MAX_SAFE_INTEGER, (announced?.counter ?? -1) + 1)
      await own.sign([{ type: 'successor', counter, publicKey, linkKey }])
    }
    // A removal also covers what an earlier attempt has already given to the successor.
    const isRemoved = (entry: Entry) => own.list.hasRemoved(entryId(entry))
    const earlier = own.cluster.lists.of(step.signer).entries
    const contents: Content[] = [
      ...candidates.filter((entry) => !isRemoved(entry)).map(additionOf),
      ...earlier.filter(isRemoved).map(removalOf),
      // The access file may still hold tokens that were revoked.
      ...(noFile ? [noFile] : []),
    ]
    await own.sign(contents, key)
    requireStored(await own.send())
  })
}
