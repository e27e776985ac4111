/**
 * Answers at a signer's API address while a long replay delays its start. The signer would
 * otherwise look dead, and an operator who restarted it would only make the replay begin again.
 */
import type { Server } from 'node:http'
import { MusigError } from '../../base/errors.js'
import { errorResponse } from '../api/error-response.js'
import { describeReplay, type ReplayProgress } from '../replica/checkpoints/restore-progress.js'
import { listenAsSigner } from './bind-signer-servers.js'
import type { RunningSignerOptions } from './running-signer-options.js'
import { createSignerApiServer } from './signer-network.js'

export class ReplayNotice {
  #message = ''
  #listening: Promise<Server> | undefined

  constructor(private readonly options: Pick<RunningSignerOptions, 'config' | 'log'>) {}

  /** The first call starts to listen. */
  readonly update = (progress: ReplayProgress): void => {
    this.#message = `this signer ${describeReplay(progress)}; let it finish, and use another signer meanwhile`
    this.#listening ??= this.#listen()
  }

  /** Frees the address for the API. */
  async close(): Promise<void> {
    const server = await this.#listening
    server?.close()
    server?.closeAllConnections()
  }

  async #listen(): Promise<Server> {
    const server = createSignerApiServer(this.options.config).on('request', (_, response) => {
      const { status, document } = errorResponse(new MusigError('UNREACHABLE', this.#message))
      response.writeHead(status, { 'Content-Type': 'application/json', Connection: 'close' })
      // A caller of /healthz reads `status`, and every other caller reads `error`.
      response.end(JSON.stringify({ status: 'behind', connected: 0, ...document }))
    })
    // If the address is unusable, the start of the API reports that.
    await listenAsSigner(this.options, server, undefined).catch(() => {})
    return server
  }
}
