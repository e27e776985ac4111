/**
 * Keeps the operator's mutes, and passes them to each new protocol core (operating/faults.md,
 * *Shutting a signer out*). Users know a mute as an "order to ignore a signer", but in this code an
 * order is the protocol's. Mutes are stored by public key, because an index can belong to another
 * signer in the next epoch.
 */
import { join } from 'node:path'
import { equalBytes, toHex } from '../../base/bytes.js'
import { bytes, type Decoded, fromJson, list, object, toJson, uint } from '../../base/codec.js'
import { MusigError, reasonOf } from '../../base/errors.js'
import { type BackstopStatus, type IgnoreResponse, MAX_IGNORE_SECONDS } from '../../protocol/contract/backstop.js'
import type { Event } from '../../protocol/core/events-and-effects.js'
import type { BackstopState } from '../../protocol/core/recovery/backstop.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { signerIndexOf } from '../../protocol/model/reconfiguration.js'
import { existsSync } from '../../system/disk.js'
import { readPrivateFile, writePrivateFile } from '../../system/private-files.js'
import type { LinkTransport } from '../links/transport.js'
import type { Replica, ReplicaObserver } from '../replica/replica.js'
import type { Voting } from '../replica/voting/voting.js'
import { storeError } from '../storage/store-errors.js'

const FILE = 'ignored-signers.json'
/** So many mutes fit into a private file. */
const MAX_MUTES = 256
const mutesCodec = list(object({ publicKey: bytes(48), untilMs: uint() }), MAX_MUTES)
const requestCodec = object({ publicKey: bytes(48), seconds: uint(MAX_IGNORE_SECONDS) })

type StoredMute = Decoded<typeof mutesCodec>[number]

/** Throws `BAD_INPUT` unless ignoring a signer is only a network delay, which is safe. */
export function requireIgnorable({ hasLockRound, deltaMs }: Manifest): void {
  if (hasLockRound) return
  const reason =
    deltaMs > 0
      ? 'this cluster has the synchrony guard, which is safe only if messages arrive in time'
      : 'this cluster does not have the tolerance 1/3'
  throw new MusigError('BAD_INPUT', `no signer can be ignored, because ${reason}; evict or replace the signer instead`)
}

export class Mutes implements ReplicaObserver {
  #mutes: readonly StoredMute[] = []
  #lastChange: Promise<unknown> = Promise.resolve()

  /** The backstop's state when the links were last compared with it. */
  #compared: BackstopState | undefined
  /** The non-voting signers that the current core knows of. */
  #nonVoting = ''

  constructor(
    private readonly replica: Replica<Voting>,
    private readonly transport: () => Pick<LinkTransport, 'isVoting' | 'setMuted'>,
  ) {}

  /** Safety does not depend on the mutes, so a damaged file must not keep the signer from starting. */
  async load(): Promise<void> {
    if (!existsSync(this.#path)) return
    const latestMs = this.#nowMs + 1000 * MAX_IGNORE_SECONDS
    try {
      const stored = fromJson(mutesCodec, JSON.parse(await readPrivateFile(this.#path, { loose: true })), FILE)
      this.#mutes = stored.map(({ publicKey, untilMs }) => ({ publicKey, untilMs: Math.min(untilMs, latestMs) }))
    } catch (error) {
      this.replica.options.log.error(
        `cannot read ${this.#path}: ${reasonOf(error)}; give the orders again with: musig cluster ignore`,
      )
    }
  }

  /** A step must not start another one, and no link opens before the microtask has run. */
  recordStep({ type }: Event): void {
    if (type === 'start') {
      this.#nonVoting = ''
      queueMicrotask(() => this.#apply(this.#current))
    }
    // While there is a mute or an open batch, the backstop renews its state twice in each hop timeout.
    const { backstop } = this.replica.role.signer
    if (backstop === this.#compared) return
    this.#compared = backstop
    queueMicrotask(() => this.#compareWithLinks())
  }

  /**
   * Tells the muted signers that they get no votes, so that their health checks fail. Tells the core
   * which signers give none, so that it hears a muted signer when the quorum needs it (STALL-9),
   * and charges nobody for a wait that the lack of a quorum causes (DEBT-2).
   */
  #compareWithLinks(): void {
    const { role, journal, epochs } = this.replica
    const { self, backstop } = role.signer
    const transport = this.transport()
    const muted = backstop.ignored.flatMap(({ signer, reason }) => (reason === 'order' ? signer : []))
    transport.setMuted(muted)
    const isVoting = (signer: number) =>
      signer === self ? role.passiveState === undefined : transport.isVoting(signer)
    const nonVoting = [...journal.manifest.signers.keys()].filter((signer) => !isVoting(signer))
    if (nonVoting.join() === this.#nonVoting) return
    this.#nonVoting = nonVoting.join()
    epochs.driver.setNonVoting(nonVoting)
  }

  /** Stores and applies the mute in a request. Throws `BAD_INPUT` or `STORE_FAILED`. */
  change(body: unknown): Promise<IgnoreResponse> {
    const change = this.#lastChange.then(() => this.#change(fromJson(requestCodec, body, 'body')))
    this.#lastChange = change.catch(() => undefined)
    return change
  }

  status(): BackstopStatus {
    const { stall, ignored, suspects } = this.replica.role.signer.backstop
    return {
      stall: stall ? { batchId: stall.batchId, waitedMs: Math.round(stall.waitedMs) } : null,
      ignored: [...ignored],
      orders: this.#current.map(({ publicKey, untilMs }) => {
        const signer = this.#indexOf(publicKey)
        return {
          signer,
          until: new Date(untilMs).toISOString(),
          isSkipped: !ignored.some((one) => one.signer === signer),
        }
      }),
      suspects: [...suspects],
    }
  }

  async #change({ publicKey, seconds }: Decoded<typeof requestCodec>): Promise<IgnoreResponse> {
    const { journal, role, options, epochs } = this.replica
    requireIgnorable(journal.manifest)
    if ([-1, role.signer.self].includes(this.#indexOf(publicKey)))
      throw new MusigError(
        'BAD_INPUT',
        `${toHex(publicKey)} is not the key of another signer in epoch ${journal.manifest.epoch}; musig cluster status lists the signers`,
      )
    const mute = { publicKey, untilMs: seconds > 0 ? this.#nowMs + 1000 * seconds : 0 }
    const mutes = this.#current.filter((other) => !equalBytes(other.publicKey, publicKey))
    if (seconds > 0) mutes.push(mute)
    if (mutes.length > MAX_MUTES)
      throw new MusigError('BAD_INPUT', `a signer keeps at most ${MAX_MUTES} orders; lift one first`)
    try {
      await writePrivateFile(this.#path, `${JSON.stringify(toJson(mutesCodec, mutes))}\n`, { replace: true })
    } catch (error) {
      throw storeError(`the order cannot be written to ${this.#path}`, error)
    }
    this.#mutes = mutes
    await epochs.settledDriver()
    // An idle core still holds the list from its start, when nobody voted, and would skip the mute.
    this.#compareWithLinks()
    this.#apply([mute])
    const signer = this.#indexOf(publicKey)
    options.log.warn(
      { ignored: signer, seconds },
      `the operator has ${seconds > 0 ? 'given' : 'lifted'} an order to ignore a signer`,
    )
    return { order: this.status().orders.find((one) => one.signer === signer) ?? null }
  }

  #apply(mutes: readonly StoredMute[]): void {
    for (const { publicKey, untilMs } of mutes)
      this.replica.epochs.driver.mute(this.#indexOf(publicKey), Math.max(0, untilMs - this.#nowMs))
  }

  get #current(): StoredMute[] {
    return this.#mutes.filter(({ publicKey, untilMs }) => untilMs > this.#nowMs && this.#indexOf(publicKey) >= 0)
  }

  #indexOf(publicKey: Uint8Array): number {
    return signerIndexOf(this.replica.journal.manifest, publicKey)
  }

  get #nowMs(): number {
    return Math.round(this.replica.options.clock.wallMs())
  }

  get #path(): string {
    return join(this.replica.options.config.store, FILE)
  }
}
