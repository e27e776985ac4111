/** An ordinary peer without a network. The verifier plays its only signer. */
import { setTimeout as sleep } from 'node:timers/promises'
import { pino } from 'pino'
import type { Crypto } from '../../base/bls/backend.js'
import type { Id } from '../../base/bytes.js'
import { MusigError, present } from '../../base/errors.js'
import { following } from '../../node/replica/following.js'
import type { Links, ReplicaConfig } from '../../node/replica/options.js'
import { Replica } from '../../node/replica/replica.js'
import { systemClock } from '../../system/clock.js'

export const PEER_KEY = new Uint8Array(32)
export const SILENT_LOG = pino({ enabled: false }, { write: () => {} })
const SENDER = 0
/** The peer gets no further frame while this much waits for its store. */
const WINDOW = { frames: 64, bytes: 1024 * 1024 }
const POLL_MS = { store: 1, execution: 100 }

export interface OfflinePeerOptions {
  config: ReplicaConfig
  crypto: Crypto
  signal: AbortSignal | undefined
}

/** What the peer made of a frame. */
export interface Response {
  problem?: string
  ordered: Id[]
}

export class OfflinePeer {
  #replica: Replica | undefined
  #handlers: Parameters<Links['start']>[0] | undefined
  #response: Response = { ordered: [] }
  #failure: MusigError | undefined
  #unwritten = { frames: 0, bytes: 0 }

  constructor(private readonly options: OfflinePeerOptions) {}

  get replica(): Replica {
    return present(this.#replica, 'the replica of an open peer')
  }

  /** Throws the errors of `Replica.open`. Call `stop` and `close` in any case. */
  async open(): Promise<void> {
    const { config, crypto } = this.options
    const newLinks = (): Links => ({
      start: async (handlers) => {
        this.#handlers = handlers
        handlers.connected(SENDER)
      },
      send: () => {},
      stop: async () => {},
      capabilitiesOf: () => undefined,
    })
    const replica = await Replica.open(
      {
        config,
        network: { refresh: async () => {}, ownLinks: newLinks, temporaryLinks: newLinks },
        // With the history's own time, the store prunes as that of a live node did.
        clock: { ...systemClock, wallMs: () => 1000 * (this.#replica?.journal.epochs.renewedAt ?? 0) },
        crypto,
        log: SILENT_LOG,
        version: '',
        restart: () => {},
        failed: (error) => {
          this.#failure ??= error
        },
      },
      following({ publicKey: PEER_KEY, confirm: 0, fromSnapshot: false, firstSource: SENDER }),
    )
    this.#replica = replica
    this.#throwIfFailed()
    replica.observe({
      recordStep: (_, effects) => {
        for (const effect of effects)
          if (effect.type === 'suspect') this.#response.problem ??= `the file has ${effect.reason}`
          else if (effect.type === 'execute') this.#response.ordered.push(effect.executed.batch.id)
      },
    })
    await replica.start()
    await this.awaitTransition()
  }

  /** Nothing is executed after this. Call it before `close`. */
  async stop(): Promise<void> {
    await this.#replica?.stop()
  }

  async close(): Promise<void> {
    await this.#replica?.close()
  }

  /** Gives the peer a message, which it handles at once. */
  receive(frame: Uint8Array): Response {
    this.#throwIfFailed()
    this.#response = { ordered: [] }
    this.#unwritten.frames++
    this.#unwritten.bytes += frame.length
    present(this.#handlers, 'the link').message(SENDER, frame)
    // The core assumes that no quorum signs nonsense, but the retired keys of an epoch can.
    if (this.#failure?.code === 'INTERNAL')
      this.#response.problem = `a peer cannot follow the file’s certificates: ${this.#failure.message}`
    return this.#response
  }

  get isBehind(): boolean {
    return this.#unwritten.frames >= WINDOW.frames || this.#unwritten.bytes >= WINDOW.bytes
  }

  async awaitStore(): Promise<void> {
    await this.#poll(() => this.replica.epochs.driver.queueLength === 0)
    this.#unwritten = { frames: 0, bytes: 0 }
  }

  /** If the epoch has ended, waits until the next one has begun. */
  async awaitTransition(): Promise<void> {
    await this.#poll(() => this.replica.journal.closingReconfiguration === undefined)
    await this.replica.epochs.settledDriver()
  }

  /** Waits for a condition on the execution queue. */
  async awaitExecution(holds: () => boolean): Promise<void> {
    while (!(await this.replica.executor.queue.until(holds, POLL_MS.execution))) this.#throwIfFailed()
  }

  async #poll(holds: () => boolean): Promise<void> {
    for (; !holds(); await sleep(POLL_MS.store)) this.#throwIfFailed()
  }

  #throwIfFailed(): void {
    const { signal, config } = this.options
    signal?.throwIfAborted()
    if (this.#failure) throw this.#failure
    if (!this.replica.hasState || this.replica.executor.queue.isStopped)
      throw new MusigError(
        'STORE_FAILED',
        `the verifier’s store in ${config.store} is damaged; delete it and start again`,
      )
  }
}
