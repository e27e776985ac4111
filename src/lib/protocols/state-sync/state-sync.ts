/**
 * State sync (protocol/peers.md): a peer, or a signer that lost its store, starts from a snapshot
 * instead of the first batch. The node requests a snapshot from one signer after another, downloads
 * it in parts, checks its digests, and executes later batches on it until more signers than can be
 * Byzantine confirm the resulting state. Nothing is written to disk before that.
 *
 * This file chooses the providing signer and drives the phases.
 * `chain-verification.ts` verifies the earlier epochs, `snapshot-parser.ts` parses
 * the parts, and `snapshot-verification.ts` verifies the state.
 */
import { equalBytes, type Id, shorten, toHex } from '../../base/bytes.js'
import { rejectValue } from '../../base/codec.js'
import { MusigError } from '../../base/errors.js'
import type { Effect, Event, Steppable } from '../../core/events-and-effects.js'
import { decodeSummaries, toRestorableSummaries } from '../../core/journal/execution-history-entries.js'
import type { Journal } from '../../core/journal/journal.js'
import { encodeSnapshot, snapshotAfterStateSync } from '../../core/journal/snapshot.js'
import type { Manifest } from '../../core/model/manifest.js'
import type { Message, MessageOf } from '../../core/model/message.js'
import { stateDigest } from '../../core/model/signed-statement-digests.js'
import { NodeContext } from '../../core/node-context.js'
import { ReconfigurationChain } from '../following/chain-verification.js'
import { Learner, type LearnerOptions } from '../following/learner.js'
import { SnapshotParser } from './snapshot-parser.js'
import { SNAPSHOT_REFUSAL } from './snapshot-refusal.js'
import { SnapshotVerification } from './snapshot-verification.js'
import type { VerificationMachine } from './verifying-machine.js'

export interface StateSyncOptions extends LearnerOptions {
  trialMachine: VerificationMachine
  /** The signer to try first, so that not all peers download from the same signer. */
  first?: number
  /** The manifest that assigns signer indexes to links. Defaults to the genesis manifest. */
  links?: Manifest
  /**
   * Called when a signer proves a later manifest for which the links must be opened again.
   */
  onNewManifest?: (manifest: Manifest, signer: number) => void
}

type Phase =
  | { type: 'choosing' }
  | { type: 'asking'; signer: number; chain: ReconfigurationChain }
  | {
      type: 'fetching'
      signer: number
      chain: ReconfigurationChain
      offer: MessageOf<'snapshot'>
      snapshot: Id
      body: SnapshotParser
    }
  | { type: 'rehearsing'; signer: number; learner: Learner; trial: SnapshotVerification }
  | { type: 'over' }

/**
 * The progress of state sync. The node chooses a signer, requests a snapshot (`asking`), downloads
 * it (`fetching`), and verifies it (`rehearsing`) until enough signers confirm it.
 */
export interface StateSyncProgress {
  /** The phase. `rehearsing` is verification. */
  phase: 'choosing' | 'asking' | 'fetching' | 'rehearsing' | 'over'
  /** The signer that provides the snapshot. */
  signer: number | null
  /** The bytes downloaded so far. */
  bytes: number
  /** The size of the snapshot. */
  ofBytes: number
  /** The number of signers that have confirmed the snapshot. */
  confirmed: number
  /** The number of confirmations required. */
  needed: number
}

/** How long the node waits for links to come up before it chooses a signer, in milliseconds. */
const CONNECT_WAIT_MS = 500
/**
 * Timeouts in milliseconds for a signer to make a snapshot, to send one part, and to send all
 * parts.
 */
const OFFER_MS = 90_000
const PART_MS = 30_000
const FETCH_MS = 600_000
/** How long the node avoids a signer whose snapshot failed, in milliseconds. */
const RETRY_SIGNER_MS = 60_000
/** How long the node avoids a signer that has refused to make a snapshot, in milliseconds. */
const RETRY_REFUSED_MS = 2_000

export class StateSync implements Steppable {
  readonly #ctx: NodeContext
  readonly #options: StateSyncOptions
  /** An empty journal, because the node exposes no state before the snapshot is confirmed. */
  readonly journal: Journal
  readonly #linked = new Set<number>()
  /** For each signer, the time until which the node does not ask it again. */
  readonly #avoidedUntil = new Map<number, number>()
  #turn: number
  /**
   * Whether the node requests only the retained history rather than the whole history. Signers of
   * older versions ignore that request, so after a timeout the node tries the other form.
   */
  #wantsRetainedHistory = true
  #phase: Phase = { type: 'choosing' }

  constructor(options: StateSyncOptions) {
    this.#options = options
    this.#ctx = new NodeContext(options)
    this.journal = this.#ctx.journal
    this.#turn = (options.first ?? 0) - 1
  }

  /** How many signers must confirm a snapshot. */
  get needed(): number {
    return Math.max(this.#ctx.byzantineBound + 1, this.#options.confirm ?? 0)
  }

  get linked(): ReadonlySet<number> {
    return this.#linked
  }

  get distrusted(): ReadonlySet<number> {
    return this.#learner?.distrusted ?? new Set()
  }

  get reportedCounts(): ReadonlyMap<number, number> {
    return this.#learner?.reportedCounts ?? new Map()
  }

  /** Always undefined, because none of the node's state is confirmed yet. */
  get furthest(): undefined {
    return undefined
  }

  /** Always undefined, because the node can try a newer snapshot if batches are pruned. */
  get beyondReach(): undefined {
    return undefined
  }

  get progress(): StateSyncProgress {
    const phase = this.#phase
    const body = phase.type === 'fetching' ? phase.body : undefined
    return {
      phase: phase.type,
      signer: 'signer' in phase ? phase.signer : null,
      bytes: body?.at ?? 0,
      ofBytes: body?.bytes ?? 0,
      confirmed: phase.type === 'rehearsing' ? phase.trial.confirmed.length : 0,
      needed: this.needed,
    }
  }

  get wakeAt(): number | undefined {
    if (this.#phase.type === 'over') return undefined
    const wakes = [this.#ctx.timers.next, this.#learner?.wakeAt].filter((at) => at !== undefined)
    return wakes.length > 0 ? Math.min(...wakes) : undefined
  }

  get #hasRetention(): boolean {
    const { manifest, links = manifest } = this.#options
    return links.retentionSeconds !== undefined
  }

  get #learner(): Learner | undefined {
    return this.#phase.type === 'rehearsing' ? this.#phase.learner : undefined
  }

  step(event: Event): Effect[] {
    if (this.#phase.type === 'over') return []
    this.#ctx.now = Math.max(this.#ctx.now, event.now)
    this.#ctx.timers.run(this.#ctx.now)
    if (event.type === 'start') this.#wait('choose', CONNECT_WAIT_MS, () => {})
    if (event.type === 'connected') this.#linked.add(event.signer)
    if (event.type === 'disconnected') this.#linked.delete(event.signer)
    const learner = this.#learner
    if (event.type === 'message') this.#receive(event.from, event.message)
    // A learner that was created in this step has already been told about all links.
    if (learner && learner === this.#learner) this.#follow(learner, event)
    if (event.type === 'disconnected') this.#onDisconnected(event.signer)
    if (this.#phase.type === 'choosing' && !this.#ctx.timers.has('choose')) this.#choose()
    return this.#ctx.takeEffects()
  }

  #receive(from: number, message: Message): void {
    const phase = this.#phase
    switch (message.type) {
      case 'changes':
        return phase.type === 'asking' && phase.signer === from ? this.#onReconfigurations(phase, message) : undefined
      case 'snapshot':
        return phase.type === 'asking' && phase.signer === from ? this.#onSnapshot(phase, message) : undefined
      case 'part':
        if (phase.type === 'asking' && phase.signer === from && message.snapshot === SNAPSHOT_REFUSAL.snapshot)
          return this.#onRefusal(from)
        return phase.type === 'fetching' && phase.signer === from && message.snapshot === phase.snapshot
          ? this.#onPart(phase, message)
          : undefined
      case 'state':
        return phase.type === 'rehearsing' ? phase.trial.onState(from, message) : undefined
      default:
        return undefined
    }
  }

  #choose(): void {
    const candidates = [...this.#linked].filter(
      (signer) => this.#ctx.now >= (this.#avoidedUntil.get(signer) ?? Number.NEGATIVE_INFINITY),
    )
    candidates.sort((a, b) => a - b)
    const signer = candidates.find((candidate) => candidate > this.#turn) ?? candidates[0]
    if (signer === undefined) return this.#wait('choose', CONNECT_WAIT_MS, () => {})
    this.#turn = signer
    this.#phase = { type: 'asking', signer, chain: new ReconfigurationChain(this.#options.manifest) }
    this.#ctx.send(signer, { type: 'changes-request' })
    this.#ctx.send(signer, { type: this.#wantsRetainedHistory ? 'lasting-snapshot-request' : 'snapshot-request' })
    this.#wait('offer', OFFER_MS, () => {
      // All signers of a cluster with a retention period offer the retained history, and no other.
      if (!this.#hasRetention) this.#wantsRetainedHistory = !this.#wantsRetainedHistory
      this.#giveUp(signer)
    })
  }

  #onRefusal(signer: number): void {
    // Every release that refuses also knows the retained history.
    this.#wantsRetainedHistory = true
    this.#giveUp(signer, RETRY_REFUSED_MS)
  }

  #wait(name: string, ms: number, onTimeout: () => void): void {
    this.#ctx.timers.set(name, this.#ctx.now + ms, onTimeout)
  }

  #onReconfigurations({ signer, chain }: Phase & { type: 'asking' }, message: MessageOf<'changes'>): void {
    const { manifest, links = manifest, onNewManifest } = this.#options
    this.#rejectIfMalformed(signer, () => {
      chain.verify(this.#ctx.crypto, message)
      if (servesLinks(links, chain.manifest)) return
      // A signer could otherwise keep this node from ever finishing, by reporting two epochs in
      // turn.
      if (chain.manifest.epoch <= links.epoch) return this.#giveUp(signer)
      onNewManifest?.(chain.manifest, signer)
    })
  }

  /**
   * Returns a signer's link key if the signer belongs to this manifest's epoch, and empty bytes
   * otherwise.
   */
  #linkKeyIn({ signers }: Manifest, signer: number): Uint8Array {
    const { manifest, links = manifest } = this.#options
    const own = links.signers[signer]?.linkKey ?? new Uint8Array()
    return signers.some(({ linkKey }) => equalBytes(linkKey, own)) ? own : new Uint8Array()
  }

  #onSnapshot({ signer, chain }: Phase & { type: 'asking' }, offer: MessageOf<'snapshot'>): void {
    const { crypto, timers } = this.#ctx
    const { manifest } = chain
    timers.clear('offer')
    const digest = stateDigest(manifest, offer)
    if (!crypto.ed25519.verify(this.#linkKeyIn(manifest, signer), digest, offer.signature))
      return this.#reject(signer, 'a snapshot that it did not sign')
    this.#rejectIfMalformed(signer, () => {
      const phase = {
        type: 'fetching' as const,
        signer,
        chain,
        offer,
        snapshot: toHex(digest),
        body: new SnapshotParser(manifest.clusterId, offer),
      }
      this.#phase = phase
      this.#wait('fetch', FETCH_MS, () => this.#giveUp(signer))
      this.#fetch(phase)
    })
  }

  #fetch(phase: Phase & { type: 'fetching' }): void {
    const { signer, snapshot, body } = phase
    if (body.isComplete) return this.#startVerification(phase)
    this.#ctx.send(signer, { type: 'part-request', snapshot, at: body.at })
    this.#wait('part', PART_MS, () => this.#giveUp(signer))
  }

  #onPart(phase: Phase & { type: 'fetching' }, { at, bytes }: MessageOf<'part'>): void {
    const { signer, body } = phase
    if (at !== body.at) return
    // An empty part: the signer has deleted the snapshot.
    if (bytes.length === 0) return this.#giveUp(signer)
    this.#rejectIfMalformed(signer, () => {
      body.addPart(bytes)
      this.#fetch(phase)
    })
  }

  /** Checks the digests of a completely downloaded snapshot, then starts its verification. */
  #startVerification({ signer, chain, offer, body }: Phase & { type: 'fetching' }): void {
    this.#stopWaiting()
    const { executed } = offer
    const { trialMachine } = this.#options
    if (body.digest.digest() !== offer.pastDigest) rejectValue('snapshot', 'its history does not match its digest')
    const learner = new Learner(this.#options)
    const summaries = [...decodeSummaries(body.encoded)]
    const begun = snapshotAfterStateSync({ records: 0, executed, changes: chain.matchWithHistory(summaries) })
    learner.restoreSnapshot(toRestorableSummaries(summaries), encodeSnapshot(chain.manifest.clusterId, begun))
    if (learner.journal.logs.orderDigest !== offer.orderDigest)
      rejectValue('snapshot', 'its order does not match its digest')
    loadSnapshot(trialMachine, body, learner)
    if (trialMachine.machineDigest() !== offer.machineDigest)
      rejectValue('snapshot', 'its state does not match its digest')
    // Use the learner's journal, so that the fault bounds are those of the snapshot's epoch.
    this.#ctx.journal = learner.journal
    const linkKeyOf = (other: number) => this.#linkKeyIn(chain.manifest, other)
    const trial = new SnapshotVerification({
      ctx: this.#ctx,
      learner,
      trialMachine,
      digest: body.digest,
      usesRetainedHistory: this.#wantsRetainedHistory,
      executed,
      provider: signer,
      needed: this.needed,
      linkKeyOf,
      signers: () => [...this.#linked].filter((other) => !learner.distrusted.has(other) && linkKeyOf(other).length > 0),
      confirmed: (confirmedBy) => {
        this.#phase = { type: 'over' }
        this.#ctx.effect({
          type: 'begin',
          executed: trial.executed,
          past: [...body.encoded, ...trial.entries],
          changes: learner.journal.epochs.reconfigurations,
          confirmedBy,
        })
      },
      failed: (reason) => this.#reject(signer, `a snapshot that could not be verified: ${reason}`),
    })
    this.#phase = { type: 'rehearsing', signer, learner, trial }
    this.#follow(learner, { type: 'start', now: this.#ctx.now })
    for (const other of this.#linked) this.#follow(learner, { type: 'connected', now: this.#ctx.now, signer: other })
    trial.start()
  }

  /**
   * Passes an event to the learner that follows the signers during verification. Batches that it
   * orders go to the verification; its records are dropped.
   */
  #follow(learner: Learner, event: Event): void {
    for (const effect of learner.step(event)) {
      const phase = this.#phase
      if (phase.type !== 'rehearsing' || phase.learner !== learner) return
      if (effect.type === 'execute') phase.trial.onBatchOrdered(effect.executed)
      else if (effect.type !== 'persist') this.#ctx.effect(effect)
      else if (effect.record.type === 'forget')
        this.#reject(phase.signer, 'a snapshot that could not be verified: the batches after it were rolled back')
    }
  }

  #onDisconnected(signer: number): void {
    const phase = this.#phase
    if (phase.type === 'rehearsing') phase.trial.disconnected(signer)
    else if ('signer' in phase && phase.signer === signer) {
      this.#giveUp(signer)
      // Every signer closes its links at the end of an epoch, which under retention is routine.
      if (this.#hasRetention) this.#avoidedUntil.delete(signer)
    }
  }

  /**
   * Processes data from a signer. If the data is malformed, suspects the signer and tries the next
   * one.
   */
  #rejectIfMalformed(signer: number, what: () => void): void {
    try {
      what()
    } catch (error) {
      if (!(error instanceof MusigError) || error.code !== 'BAD_ENCODING') throw error
      this.#reject(signer, `an invalid snapshot (${error.message})`)
    }
  }

  #reject(signer: number, reason: string): void {
    this.#ctx.suspect(signer, reason)
    this.#giveUp(signer)
  }

  /** Abandons the current snapshot and tries the next signer. */
  #giveUp(signer: number, avoidMs = RETRY_SIGNER_MS): void {
    this.#stopWaiting()
    if (this.#phase.type === 'rehearsing') this.#phase.trial.stop()
    this.#avoidedUntil.set(signer, this.#ctx.now + avoidMs)
    this.#ctx.journal = this.journal
    this.#phase = { type: 'choosing' }
    this.#choose()
  }

  #stopWaiting(): void {
    for (const name of ['choose', 'offer', 'part', 'fetch']) this.#ctx.timers.clear(name)
  }
}

/**
 * Whether links that were opened under one manifest can be used under the current one. Under
 * retention most epochs keep the signers, and opening the links again would only lose time. A
 * new state machine needs a new attempt too, because the snapshot is verified on it.
 */
function servesLinks(links: Manifest, current: Manifest): boolean {
  if (links.retentionSeconds === undefined) return links.manifestId === current.manifestId
  if (links.machine !== current.machine) return false
  const keysOf = ({ signers }: Manifest) =>
    signers.map(({ publicKey, linkKey }) => toHex(publicKey) + toHex(linkKey)).join()
  return keysOf(links) === keysOf(current)
}

/**
 * Loads a snapshot into the verification's state machine. Any error of the state machine becomes
 * `BAD_ENCODING`.
 */
function loadSnapshot(trialMachine: VerificationMachine, body: SnapshotParser, { journal: { logs } }: Learner): void {
  try {
    trialMachine.restore(body.encoded, body.takeMachine(), logs)
  } catch (error) {
    rejectValue(
      'snapshot',
      `the state machine cannot read it: ${shorten(error instanceof Error ? error.message : String(error), 100)}`,
    )
  }
}
