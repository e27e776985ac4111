/**
 * Stores the position of a sink that cannot report it, such as a webhook, in a small file in the
 * node's store. The file is replaced atomically. It also records the request in flight, so that
 * after a crash the same request is repeated with the same idempotency key.
 */
import { mkdir } from 'node:fs/promises'
import { dirname } from 'node:path'
import type { Id } from '../../../base/bytes.js'
import { fromJson, id, nullable, object, uint } from '../../../base/codec.js'
import { MusigError } from '../../../base/errors.js'
import { parseJson } from '../../../base/json-depth.js'
import { readPrivateFile, writePrivateFile } from '../../../system/private-files.js'
import type { SinkPosition } from './sink-interface.js'

const positionCodec = object({ count: uint(), logDigest: nullable(id) })
const fileCodec = object({ schema: uint(1), clusterId: id, position: positionCodec, sending: nullable(positionCodec) })

export interface DeliveryState {
  /** The position up to which the sink has acknowledged all transactions. */
  position: SinkPosition
  /** The position once the request in flight is acknowledged; null if no request is in flight. */
  sending: SinkPosition | null
}

export class PositionFile {
  readonly #path: string
  readonly #clusterId: Id

  constructor(path: string, clusterId: Id) {
    this.#path = path
    this.#clusterId = clusterId
  }

  /** Reads the position. Throws `CHECK_FAILED` if the file is damaged or from another cluster. */
  async read(): Promise<DeliveryState> {
    const text = await readPrivateFile(this.#path).catch((error: unknown) => {
      if (error instanceof MusigError && error.code === 'NOT_FOUND') return undefined
      throw error
    })
    if (text === undefined) return { position: { count: 0, logDigest: null }, sending: null }
    const { clusterId, position, sending } = this.#decode(text)
    if (clusterId !== this.#clusterId)
      throw new MusigError('CHECK_FAILED', `${this.#path} belongs to another cluster (${clusterId.slice(0, 16)}…)`)
    return { position, sending }
  }

  async write({ position, sending }: DeliveryState): Promise<void> {
    await mkdir(dirname(this.#path), { recursive: true, mode: 0o700 })
    await writePrivateFile(
      this.#path,
      `${JSON.stringify({ schema: 1, clusterId: this.#clusterId, position, sending })}\n`,
      { replace: true },
    )
  }

  #decode(text: string) {
    try {
      return fromJson(fileCodec, parseJson(text), this.#path)
    } catch (error) {
      throw new MusigError(
        'CHECK_FAILED',
        `${this.#path} is damaged; if you remove it, all transactions are delivered again from the beginning`,
        { cause: error },
      )
    }
  }
}
