/** Digests an access file, for the fingerprint of a cluster's archive. */
import { createHash } from 'node:crypto'
import { toHex } from '../../../base/bytes.js'
import type { Access } from './token-file.js'

/** The order of the entries and the file's layout do not count. */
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
