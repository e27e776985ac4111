/**
 * Serves GET /api/state: streams an export of the committed state as fast as the client reads it.
 * An export holds a snapshot or a view of the value store, so their number is limited, and a client
 * that stops reading is disconnected.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import { MusigError } from '../../base/errors.js'
import { captureCommittedState } from '../execution/capture-committed-state.js'
import { encodeExport } from '../execution/state-export-format.js'
import { API_LIMITS, PARTS_TYPE } from './request-validation.js'
import type { NodeState } from './response-builders.js'

/** A response that writes itself. */
export interface ExportResponse {
  send(response: ServerResponse): Promise<void>
}

const HEADERS = { 'content-type': PARTS_TYPE, 'cache-control': 'no-store', 'x-content-type-options': 'nosniff' }

export class StateExports {
  readonly #responses = new Set<ServerResponse>()

  /** `authorize` throws if a request may not export the state. */
  constructor(
    private readonly state: Pick<NodeState, 'manifest' | 'executor'>,
    private readonly authorize: (request: IncomingMessage) => void,
    private readonly stallMs: number = API_LIMITS.exportStallMs,
  ) {}

  respondTo(request: IncomingMessage): ExportResponse {
    this.authorize(request)
    if (request.method === 'HEAD') return { send: async (response) => void response.writeHead(200, HEADERS).end() }
    return { send: (response) => this.#send(response) }
  }

  /** Disconnects the clients of all running exports. */
  close(): void {
    for (const response of this.#responses) response.destroy()
  }

  async #send(response: ServerResponse): Promise<void> {
    if (this.#responses.size >= API_LIMITS.exports)
      throw new MusigError(
        'BUSY',
        `this node already serves ${API_LIMITS.exports} exports; wait for them, or export from another node`,
      )
    this.#responses.add(response)
    try {
      const state = await captureCommittedState(this.state.executor, this.state.manifest)
      try {
        await this.#stream(encodeExport(state), response)
      } finally {
        await state.close()
      }
    } finally {
      this.#responses.delete(response)
    }
  }

  async #stream(chunks: AsyncIterable<string>, response: ServerResponse): Promise<void> {
    // The client may have lost its access during the capture, and got an error already.
    if (response.headersSent) return
    response.writeHead(200, HEADERS)
    for await (const chunk of chunks) {
      if (response.destroyed) return
      if (!response.write(chunk)) await this.#drained(response)
      // A socket that accepts a chunk at once drains without a turn of the event loop.
      await yieldToEventLoop()
    }
    response.end()
  }

  /** Resolves when the response accepts more data or is closed. */
  #drained(response: ServerResponse): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(() => response.destroy(), this.stallMs)
      const done = () => {
        clearTimeout(timer)
        response.off('drain', done).off('close', done)
        resolve()
      }
      response.on('drain', done).on('close', done)
    })
  }
}
