/** Describes the tokens and peers of a remote cluster or of an access file, for `musig access list`. */
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { MusigError } from '../../../base/errors.js'
import { type Quota, quotasOf } from '../../../node/api/admission/quotas.js'
import { readJsonFile } from '../../../node/process/config-files.js'
import { type Entry, entryId, isToken, type KnownToken, type Role } from '../../../protocol/members/entries.js'
import { entriesOfFile, listedEntries } from '../../../protocol/members/owned-entries.js'
import { readManifest } from '../../../protocol/model/manifest.js'
import { ClusterFolder } from '../cluster-folder.js'
import { followRemoteCluster } from '../follow-remote-cluster.js'
import type { ClusterLocation } from '../open-cluster-client.js'
import { ClusterLists, type Lapse } from './cluster-lists.js'

export interface TokenRights {
  name: string
  role: Role
  perSecond: number
  origins: string[]
  readOnly?: boolean
  quotas?: { account: Quota; guests: Quota }
}

/** One signer's own word on when an entry was last used there. */
export interface Use {
  signer: string
  atMs: number
}

interface Owned {
  /** A token's digest, or a peer's key. */
  id: string
  /** The member's name; null for an entry of access files that belongs to no member. */
  owner: string | null
  /** The signers that say that their access files have it. Empty for an entry of a list. */
  inFilesOf: string[]
  /** The latest first. */
  lastUse: Use[]
}

export interface ClusterEntries {
  tokens: (TokenRights & Owned)[]
  peers: ({ name: string; key: string } & Owned)[]
  revoked: ({ name: string } & Omit<Owned, 'inFilesOf'>)[]
  recordedSince: Use[]
  silent: Lapse[]
}

export function rightsOf(token: KnownToken): TokenRights {
  const { name, role, perSecond = 0, origins = [], readOnly } = token
  const hasQuotas = role === 'user' && !readOnly
  return {
    name,
    role,
    perSecond,
    origins,
    ...(readOnly && { readOnly }),
    ...(hasQuotas && { quotas: quotasOf(token) }),
  }
}

/** Asks all signers. Throws `UNREACHABLE` if none responds. */
export async function describeClusterEntries(location: ClusterLocation): Promise<ClusterEntries> {
  await followRemoteCluster(location)
  return ClusterLists.with(new ClusterFolder(location.home, location.cluster), undefined, async (cluster) => {
    const timesOf = (time: (report: ClusterLists['reports'][number]) => number | undefined): Use[] =>
      cluster.reports
        .flatMap((report) => {
          const atMs = time(report)
          return atMs === undefined ? [] : { signer: report.signer.name, atMs }
        })
        .sort((a, b) => b.atMs - a.atMs)
    const lastUseOf = (id: string) => timesOf(({ lastUseMs }) => lastUseMs(id))
    const all = [...listedEntries(cluster).map((one) => ({ ...one, at: [] })), ...cluster.fileEntries]
      .map(({ entry, owner, at }) => {
        const id = entryId(entry)
        return { entry, id, owner: owner?.name ?? null, inFilesOf: at.map(({ name }) => name), lastUse: lastUseOf(id) }
      })
      .sort((a, b) => `${a.owner ?? '~'} ${a.entry.name}`.localeCompare(`${b.owner ?? '~'} ${b.entry.name}`))
    const revoked = cluster.manifest.signers.flatMap((signer) =>
      cluster.lists
        .of(signer)
        .statements.flatMap(({ content }) => (content.type === 'removal' ? content : []))
        .map(({ id, name }) => ({ name, id, owner: signer.name, lastUse: lastUseOf(id) })),
    )
    return {
      tokens: all.flatMap(({ entry, ...owned }) => (isToken(entry) ? { ...rightsOf(entry), ...owned } : [])),
      peers: all.flatMap(({ entry, ...owned }) => (isToken(entry) ? [] : { ...entry, ...owned })),
      revoked,
      recordedSince: timesOf(({ recordedSinceMs }) => recordedSinceMs),
      silent: cluster.silent,
    }
  })
}

/**
 * Returns the names of a file's tokens whose founders have left. It needs only the manifests, so it
 * also works before the signers are upgraded. Throws `UNREACHABLE` or `NOT_FOUND`.
 */
export async function findEndedTokens(
  location: ClusterLocation,
  file: string,
  entries: readonly Entry[],
): Promise<string[]> {
  const folder = new ClusterFolder(location.home, location.cluster)
  if (!(await followRemoteCluster(location)))
    throw new MusigError('UNREACHABLE', `too few signers of “${folder.name}” have confirmed who its members are now`)
  const record = folder.read()
  const beside = join(dirname(file), 'manifest.json')
  const manifests = [
    folder.manifest(record, 0),
    ...(existsSync(beside) ? [readManifest(await readJsonFile(beside))] : []),
  ]
  const genesis = manifests.find(({ epoch, clusterId }) => epoch === 0 && clusterId === record.id)
  if (!genesis)
    throw new MusigError(
      'NOT_FOUND',
      `“${folder.name}” was registered without its genesis manifest; copy that to ${beside}`,
    )
  return entriesOfFile(entries, { genesis, manifest: folder.manifest(record) })
    .filter(({ hasEnded }) => hasEnded)
    .map(({ entry }) => entry.name)
}
