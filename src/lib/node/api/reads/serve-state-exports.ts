/**
 * Serves GET /api/state: streams an export of the committed state as fast as the client reads it.
 * An export holds a snapshot or a view of the value store, so their number is limited, and a client
 * that stops reading is disconnected.
 */
import type { ServerResponse } from 'node:http'
import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import { MusigError } from '../../../base/errors.js'
import { CURSOR_HEADER } from '../../../protocol/contract/api-constants.js'
import {
  type ExportedCode,
  type ExportedState,
  encodeExport,
  type OpenState,
} from '../../../protocol/contract/state-export.js'
import type { RequestHead } from '../request-validation.js'
import { API_LIMITS, PARTS_TYPE } from '../request-validation.js'

/** A response that writes itself. */
export interface ExportResponse {
  send(response: ServerResponse): Promise<void>
}

interface StateExportsOptions {
  /** Throws if a request may not export the state. */
  authorize: (request: RequestHead) => void
  capture: () => Promise<OpenState>
  /** Returns the file of a state machine, or undefined for a built-in one. */
  codeOf: (machine: string) => Promise<ExportedCode | undefined>
  /** How long a client may accept no data, in milliseconds. */
  stallMs: number
}

const HEADERS = { 'content-type': PARTS_TYPE, 'cache-control': 'no-store', 'x-content-type-options': 'nosniff' }

export class StateExports {
  readonly #responses = new Set<ServerResponse>()

  constructor(private readonly options: StateExportsOptions) {}

  respondTo(request: RequestHead, { withCode = false } = {}): ExportResponse {
    this.options.authorize(request)
    if (request.method === 'HEAD') return { send: async (response) => void response.writeHead(200, HEADERS).end() }
    return { send: (response) => this.#send(response, withCode) }
  }

  /** Disconnects the clients of all running exports. */
  close(): void {
    for (const response of this.#responses) response.destroy()
  }

  async #send(response: ServerResponse, withCode: boolean): Promise<void> {
    if (this.#responses.size >= API_LIMITS.exports)
      throw new MusigError(
        'BUSY',
        `this node already serves ${API_LIMITS.exports} exports; wait for them, or export from another node`,
      )
    this.#responses.add(response)
    try {
      const state = await this.options.capture()
      try {
        const code = withCode ? await this.options.codeOf(state.header.machine) : undefined
        await this.#stream({ ...state, code }, response)
      } finally {
        await state.close()
      }
    } finally {
      this.#responses.delete(response)
    }
  }

  async #stream(state: ExportedState, response: ServerResponse): Promise<void> {
    // The client may have lost its access during the capture, and got an error already.
    if (response.headersSent) return
    if (state.cursor && state.cursor.length <= API_LIMITS.reachedBytes) response.setHeader(CURSOR_HEADER, state.cursor)
    response.writeHead(200, HEADERS)
    for await (const chunk of encodeExport(state)) {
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
      const timer = setTimeout(() => response.destroy(), this.options.stallMs)
      const done = () => {
        clearTimeout(timer)
        response.off('drain', done).off('close', done)
        resolve()
      }
      response.on('drain', done).on('close', done)
    })
  }
}
