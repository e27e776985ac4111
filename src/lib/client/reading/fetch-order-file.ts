/** Assembles an order file from the responses of the nodes. Nothing is verified here. */
import { utf8Length } from '../../base/bytes.js'
import { fromJson, id, list } from '../../base/codec.js'
import { MusigError } from '../../base/errors.js'
import type { CertificateResponse, ExecutedBatchesResponse } from '../../protocol/contract/batches.js'
import type { ReconfigurationsResponse } from '../../protocol/contract/signer-set.js'
import { certificateCodec } from '../../protocol/model/certificate.js'
import { isReconfiguration } from '../../protocol/model/dependency-keys.js'
import { ORDER_FILE_LIMITS, type OrderFile } from '../../protocol/model/order-file.js'
import type { ReadOptions } from '../client-options.js'
import type { NodeConnections } from '../connections/node-connections.js'
import { timeoutOf } from '../timeouts.js'

/** A range of executed batches. An end is the id of a batch or transaction, or a prefix of it. */
export interface BatchRange {
  first?: string | undefined
  /** Default: the latest batch, unless `first` is given. */
  last?: string | undefined
  /** The number of batches, unless both ends are given. Default: 20. At most 1,000. */
  batches?: number | undefined
}

/** An order file, and whether it begins later than requested because the node has pruned. */
export interface ExportedOrder {
  file: OrderFile
  isCutByPruning: boolean
}

export async function fetchOrderFile(
  nodes: NodeConnections,
  { first, last, batches }: BatchRange,
  { from, ...options }: ReadOptions,
): Promise<ExportedOrder> {
  const timeoutMs = timeoutOf(options)
  const query = Object.entries({ first, last, limit: batches }).flatMap(([name, value]) =>
    value === undefined ? [] : `${name}=${encodeURIComponent(value)}`,
  )
  const { batchIds, isCutByPruning } = await get<ExecutedBatchesResponse>(`/api/batches?${query.join('&')}`)
  const file: OrderFile = { schema: 1, clusterId: '', epochs: [] }
  let bytes = JSON.stringify(file).length
  for (const [i, batchId] of fromJson(list(id, ORDER_FILE_LIMITS.batches), batchIds, 'response.batchIds').entries()) {
    const { clusterId, keys, batch, certificate } = await get<CertificateResponse>(`/api/certificates/${batchId}`)
    if (Array.isArray(keys) && isReconfiguration(keys)) continue
    const { epoch } = fromJson(certificateCodec, certificate, 'response.certificate')
    const after = file.epochs.at(-1)?.epoch
    if (epoch !== after) {
      const path = `/api/reconfigurations?after=${after ?? 0}&until=${epoch}`
      const { reconfigurations } = await get<ReconfigurationsResponse>(path)
      bytes += sizeOf([clusterId, { epoch, reconfigurations, batches: [] }])
      file.epochs.push({ epoch, reconfigurations, batches: [] })
    }
    bytes += sizeOf({ batch, certificate })
    if (bytes > ORDER_FILE_LIMITS.bytes)
      throw new MusigError(
        'BAD_INPUT',
        `an order file has at most ${ORDER_FILE_LIMITS.bytes} bytes, which only the first ${i} of these ${batchIds.length} batches fit into; export a shorter range`,
      )
    file.clusterId = clusterId
    file.epochs.at(-1)?.batches.push({ batch, certificate })
  }
  if (file.epochs.length > 0) return { file, isCutByPruning }
  throw new MusigError(
    'NOT_FOUND',
    isCutByPruning
      ? 'the node has pruned the batches of this range; query an archive node (--archive)'
      : 'the range has no executed batch with transactions; submit one, or export a longer range',
  )

  function get<T>(path: string): Promise<T> {
    return nodes.request({
      method: 'GET',
      path,
      timeoutMs,
      order: nodes.order(from),
      tryOthersIfNotFound: true,
    }) as Promise<T>
  }
}

/** Returns the size of an item of a JSON list in bytes, with its comma. */
function sizeOf(item: unknown): number {
  return utf8Length(JSON.stringify(item)) + 1
}
