/**
 * Tells whether a file in a history's folder is whole, and belongs to this node's history. It looks
 * for accidents and verifies no signature. Honest nodes' files differ, so it cannot compare bytes.
 */
import { toHex } from '../../../base/bytes.js'
import { fromCbor } from '../../../base/codec.js'
import { MusigError } from '../../../base/errors.js'
import { newHasher } from '../../../base/hash.js'
import type { Journal } from '../../../protocol/core/journal/journal.js'
import { isVersion1Reconfiguration } from '../../../protocol/model/dependency-keys.js'
import { decodeMessage, messageCodec } from '../../../protocol/model/message.js'
import { type Transaction, transactionCodec, transactionId } from '../../../protocol/model/transaction.js'
import { decodeDescription } from './base-file.js'
import { type HistorySource, isHeld, startOf } from './closed-epochs.js'
import { decodeHeader, type FileKind } from './epoch-file.js'
import { type Frames, MAX_FRAME_BYTES } from './frame-reader.js'

/** A file of `another-past` is left when a whole cluster is restored from a backup. */
export type Finding = 'whole' | 'damaged' | 'another-cluster' | 'another-past'

/** Passes on the errors of the disk. Throws `BUSY` if the node drops the epoch meanwhile. */
export async function checkFrames(
  source: HistorySource,
  kind: FileKind,
  epoch: number,
  frames: Frames,
): Promise<Finding> {
  try {
    const header = decodeHeader((await frames.next()).value, kind)
    if (header.clusterId !== source.journal.manifest.clusterId) return 'another-cluster'
    if (header.epoch !== epoch) return 'damaged'
    return await (kind === 'base' ? checkBase(source.journal, epoch, frames) : checkEpoch(source, epoch, frames))
  } catch (error) {
    if (error instanceof MusigError && error.code === 'BAD_ENCODING') return 'damaged'
    throw error
  } finally {
    await frames.return(undefined)
  }
}

async function checkEpoch(source: HistorySource, epoch: number, frames: Frames): Promise<Finding> {
  const { journal } = source
  const codec = messageCodec(journal.manifest.clusterId)
  const canCompare = isHeld(source, epoch)
  const start = startOf(journal, epoch)
  const isFound = new Uint8Array(canCompare ? startOf(journal, epoch + 1) - start : 0)
  let lastFrame: Uint8Array = new Uint8Array()
  let batches = 0
  const end = fromCbor(transactionCodec, (await frames.next()).value ?? lastFrame, MAX_FRAME_BYTES, 'reconfiguration')
  const hasAnotherEnd = isAnotherEnd(journal, epoch, end)
  for await (const frame of frames) {
    lastFrame = frame
    const message = canCompare ? decodeMessage(codec, frame) : undefined
    if (message?.type !== 'have') continue
    if (source.journal !== journal || !isHeld(source, epoch))
      throw new MusigError('BUSY', `this node is pruning or rebuilding its log of epoch ${epoch}`)
    const index = (journal.logs.positionOf(message.batch.id) ?? -1) - start
    if (index >= 0 && index < isFound.length) isFound[index] = 1
    batches++
  }
  // A file that is cut between two gzip members passes all checksums.
  const last = decodeMessage(codec, lastFrame)
  if (last.type !== 'closed' && !(last.type === 'have' && isVersion1Reconfiguration(last.batch.keys))) return 'damaged'
  if (hasAnotherEnd) return 'another-past'
  // A version 1 reconfiguration comes with batches that it has left unexecuted.
  return isFound.includes(0) || (last.type === 'closed' && batches > isFound.length) ? 'another-past' : 'whole'
}

/** A node knows how its latest epoch ended, even if it has none of that epoch's batches. */
function isAnotherEnd({ epochs, manifest }: Journal, epoch: number, found: Transaction | undefined): boolean {
  const known = epochs.upTo(epoch + 1)
  const own = known.manifest.epoch === epoch + 1 ? known.reconfigurations.at(-1)?.transaction : undefined
  const [ownId, foundId] = [own, found].map((one) => one && transactionId(manifest.clusterId, one))
  return ownId !== undefined && ownId !== foundId
}

async function checkBase(journal: Journal, epoch: number, frames: Frames): Promise<Finding> {
  const { changes, pastBytes, machineBytes } = decodeDescription((await frames.next()).value)
  if (isAnotherEnd(journal, epoch, changes.at(-1))) return 'another-past'
  let bytes = 0
  for await (const { length } of frames) bytes += length
  return bytes === pastBytes + machineBytes ? 'whole' : 'damaged'
}

/** Checks a file of the application against the digest in its name. */
export async function checkCode(name: string, chunks: AsyncIterable<Uint8Array>): Promise<Finding> {
  const hasher = newHasher()
  for await (const chunk of chunks) hasher.update(chunk)
  return name.includes(toHex(hasher.digest())) ? 'whole' : 'damaged'
}
