/** Provides the codecs of a driver. */
import type { Id } from '../../base/bytes.js'
import { messageCodec } from '../../protocol/model/message.js'
import { isWide } from '../../protocol/model/wide-process.js'
import { recordCodec } from '../../protocol/model/write-ahead-log-records.js'

interface DriverCodecs {
  readonly clusterId: Id
  readonly messages: ReturnType<typeof messageCodec>
  readonly records: ReturnType<typeof recordCodec>
}

let shared: DriverCodecs | undefined

/** The signers of a wide process share their codecs, which would take a quarter of a MiB for each. */
export function driverCodecsOf(clusterId: Id, signersInProcess = 1): DriverCodecs {
  const create = (): DriverCodecs => ({ clusterId, messages: messageCodec(clusterId), records: recordCodec(clusterId) })
  if (!isWide(signersInProcess)) return create()
  if (shared?.clusterId !== clusterId) shared = create()
  return shared
}
