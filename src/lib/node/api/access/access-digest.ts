/** Digests an access file, so that operators can tell whether their signers admit the same callers. */
import { createHash } from 'node:crypto'
import { toHex } from '../../../base/bytes.js'
import { WatchedFile } from '../../../system/watched-file.js'
import { type Access, readAccess } from './token-file.js'

/** Each operator adds entries separately, so their order and the file's layout do not count. */
export function accessDigestOf({ tokens, peers }: Access): string {
  const fieldsOf = (entry: object) => Object.entries(entry).sort(([a], [b]) => (a < b ? -1 : 1))
  const entries = [
    ...tokens.map(({ sha256, origins = [], perSecond = 0, ...others }) =>
      fieldsOf({ ...others, perSecond, sha256: toHex(sha256), origins: origins.toSorted() }),
    ),
    ...peers.map(fieldsOf),
  ]
  const lines = entries.map((fields) => JSON.stringify(fields)).sort()
  return createHash('sha256').update(lines.join('\n')).digest('hex')
}

/**
 * Returns a function that gives the digest of the file's present content. A node admits nobody
 * while it cannot read the file, so that file has the digest of an empty one, and so has no file.
 */
export function followAccessDigest(file: string | undefined): () => string {
  const empty = accessDigestOf({ tokens: [], peers: [] })
  if (file === undefined) return () => empty
  const read = (): string => {
    try {
      return accessDigestOf(readAccess(file))
    } catch {
      return empty
    }
  }
  const watched = new WatchedFile(file, read, () => empty)
  return () => watched.content
}
