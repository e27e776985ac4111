/**
 * Finds the key that signs each item of a bulk submission. A retry file labels its unsigned items
 * with the key of `--as`, because they would otherwise get another sender when the import resumes.
 */
import { createHmac } from 'node:crypto'
import { MusigError, present } from '../../base/errors.js'
import { excerpt } from '../../base/normalize-user-input.js'
import type { TransactionLine } from '../../machines/transaction-file-parser.js'
import type { ClusterConnection } from '../open-cluster-client.js'
import { openSigningKey, type SubmitSettings } from './submit-one.js'

/** The cluster's default key has no label. */
export type SenderOf = (item: TransactionLine) => { secretKey: Uint8Array; label: string | undefined }

/** `--as` overrides the labels. Throws `NOT_FOUND` or `BAD_INPUT`. */
export async function openSenders(
  connection: ClusterConnection,
  settings: SubmitSettings,
  items: readonly TransactionLine[],
): Promise<SenderOf> {
  const open = async (as: string | undefined) => {
    const { secretKey } = await openSigningKey(connection, { ...settings, as })
    // With a name alone, somebody else's file could choose any key of the keyring.
    const tag = createHmac('sha256', secretKey).update(`musig retry file ${connection.manifest.clusterId}`)
    return { secretKey, label: as && `${as} ${tag.digest('hex').slice(0, 16)}` }
  }
  const given = await open(settings.as)
  if (settings.as !== undefined) return () => given
  const senders = new Map([[given.label, given]])
  for (const { line, senderLabel } of items) {
    if (senderLabel === undefined || senders.has(senderLabel)) continue
    const name = senderLabel.replace(/ \w+$/, '')
    const sender = await open(name)
    if (sender.label !== senderLabel)
      throw new MusigError(
        'BAD_INPUT',
        `line ${line} was saved for another cluster, or another key named “${excerpt(name)}”; check --cluster, or choose the sender with --as`,
      )
    senders.set(senderLabel, sender)
  }
  return ({ senderLabel }) => present(senders.get(senderLabel), 'the sender of an item')
}
