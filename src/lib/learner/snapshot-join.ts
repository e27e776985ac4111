/**
 * How a peer, or a signer whose records are gone, begins from a snapshot (protocol/peers.md)
 * instead of the first batch. It asks one signer after another for a snapshot, fetches it in parts,
 * checks its digests, and tries it out until more signers than may lie confirm the state that
 * follows. Nothing of it is durable before that. Owns whose snapshot is tried; `told-changes.ts`
 * has the epochs before it, `snapshot-body.ts` the parts, `snapshot-trial.ts` the trial.
 */
import { equalBytes, type Id, shorten, toHex } from '../base/bytes.js'
import { refuse } from '../base/codec.js'
import { MusigError } from '../base/errors.js'
import { FollowerContext } from '../core/follower-context.js'
import { asLeft, outlinesIn } from '../core/journal/history-entries.js'
import type { Journal } from '../core/journal/journal.js'
import { begunJournal, encodeSnapshot } from '../core/journal/snapshot.js'
import type { Manifest } from '../core/model/manifest.js'
import type { Message, MessageOf } from '../core/model/message.js'
import { stateDigest } from '../core/model/statement.js'
import type { Effect, Event, Steppable } from '../core/steppable.js'
import { Learner, type LearnerOptions } from './learner.js'
import { SnapshotBody } from './snapshot-body.js'
import { SnapshotTrial } from './snapshot-trial.js'
import { ToldChanges } from './told-changes.js'
import type { TrialMachine } from './trial-machine.js'

export interface SnapshotJoinOptions extends LearnerOptions {
  trialMachine: TrialMachine
  /** The signer that is asked first, so that not all peers ask the same one. */
  first?: number
  /** The manifest by which links are numbered; absent: the first one. */
  links?: Manifest
  /** A signer tells of an epoch with this manifest, which is not that of the links. */
  told?: (manifest: Manifest, signer: number) => void
}

type Phase =
  | { type: 'choosing' }
  | { type: 'asking'; signer: number; changes: ToldChanges }
  | {
      type: 'fetching'
      signer: number
      changes: ToldChanges
      offer: MessageOf<'snapshot'>
      snapshot: Id
      body: SnapshotBody
    }
  | { type: 'rehearsing'; signer: number; learner: Learner; trial: SnapshotTrial }
  | { type: 'over' }

/**
 * The progress of a peer that begins from a snapshot. It chooses a signer, asks it, fetches the
 * snapshot, and tries it out (`rehearsing`) until enough signers confirm it.
 */
export interface BeginningProgress {
  phase: 'choosing' | 'asking' | 'fetching' | 'rehearsing' | 'over'
  /** The signer whose snapshot it is. */
  signer: number | null
  /** Bytes of the snapshot that are here, and all its bytes. */
  bytes: number
  ofBytes: number
  /** Signers that confirmed the snapshot, and how many must. */
  confirmed: number
  needed: number
}

/**
 * How long it waits before a signer is chosen, in milliseconds: links come up one after another.
 */
const GATHER_MS = 500
/**
 * Most milliseconds that a signer may take to make a snapshot, to send a part, and to send all
 * parts.
 */
const OFFER_MS = 90_000
const PART_MS = 30_000
const FETCH_MS = 600_000
/** How long a signer is not asked again after its snapshot failed, in milliseconds. */
const AWAY_MS = 60_000

export class SnapshotJoin implements Steppable {
  readonly #ctx: FollowerContext
  readonly #options: SnapshotJoinOptions
  /** An empty journal, for nothing that is not confirmed is shown. */
  readonly journal: Journal
  readonly #linked = new Set<number>()
  /** When a snapshot of each signer last failed. */
  readonly #away = new Map<number, number>()
  #turn: number
  /**
   * Whether it asks for the lasting past. Signers of older versions know the whole one alone, and
   * do not answer: after a silence the next one is asked the other way.
   */
  #isLasting = true
  #phase: Phase = { type: 'choosing' }

  constructor(options: SnapshotJoinOptions) {
    this.#options = options
    this.#ctx = new FollowerContext(options)
    this.journal = this.#ctx.journal
    this.#turn = (options.first ?? 0) - 1
  }

  /** How many signers must confirm a snapshot. */
  get needed(): number {
    return Math.max(this.#ctx.witnessBound + 1, this.#options.confirm ?? 0)
  }

  get linked(): ReadonlySet<number> {
    return this.#linked
  }

  get distrusted(): ReadonlySet<number> {
    return this.#learner?.distrusted ?? new Set()
  }

  get reach(): ReadonlyMap<number, number> {
    return this.#learner?.reach ?? new Map()
  }

  /** Always undefined, for nothing that it has is confirmed. */
  get furthest(): undefined {
    return undefined
  }

  /** Always undefined, for it can try another snapshot. */
  get beyondReach(): undefined {
    return undefined
  }

  get progress(): BeginningProgress {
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

  get #learner(): Learner | undefined {
    return this.#phase.type === 'rehearsing' ? this.#phase.learner : undefined
  }

  step(event: Event): Effect[] {
    if (this.#phase.type === 'over') return []
    this.#ctx.now = Math.max(this.#ctx.now, event.now)
    this.#ctx.timers.run(this.#ctx.now)
    if (event.type === 'start') this.#wait('choose', GATHER_MS, () => {})
    if (event.type === 'connected') this.#linked.add(event.signer)
    if (event.type === 'disconnected') this.#linked.delete(event.signer)
    const learner = this.#learner
    if (event.type === 'message') this.#receive(event.from, event.message)
    // A learner that was made in this step knows of all links already.
    if (learner && learner === this.#learner) this.#follow(learner, event)
    if (event.type === 'disconnected') this.#left(event.signer)
    if (this.#phase.type === 'choosing' && !this.#ctx.timers.has('choose')) this.#choose()
    return this.#ctx.takeEffects()
  }

  #receive(from: number, message: Message): void {
    const phase = this.#phase
    switch (message.type) {
      case 'changes':
        return phase.type === 'asking' && phase.signer === from ? this.#onChanges(phase, message) : undefined
      case 'snapshot':
        return phase.type === 'asking' && phase.signer === from ? this.#onSnapshot(phase, message) : undefined
      case 'part':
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
      (signer) => this.#ctx.now - (this.#away.get(signer) ?? Number.NEGATIVE_INFINITY) >= AWAY_MS,
    )
    candidates.sort((a, b) => a - b)
    const signer = candidates.find((candidate) => candidate > this.#turn) ?? candidates[0]
    if (signer === undefined) return this.#wait('choose', GATHER_MS, () => {})
    this.#turn = signer
    this.#phase = { type: 'asking', signer, changes: new ToldChanges(this.#options.manifest) }
    this.#ctx.send(signer, { type: 'changes-request' })
    this.#ctx.send(signer, { type: this.#isLasting ? 'lasting-snapshot-request' : 'snapshot-request' })
    this.#wait('offer', OFFER_MS, () => {
      this.#isLasting = !this.#isLasting
      this.#giveUp(signer)
    })
  }

  #wait(name: string, ms: number, ring: () => void): void {
    this.#ctx.timers.set(name, this.#ctx.now + ms, ring)
  }

  #onChanges({ signer, changes }: Phase & { type: 'asking' }, message: MessageOf<'changes'>): void {
    const { manifest, links = manifest, told } = this.#options
    this.#trying(signer, () => {
      changes.take(this.#ctx.crypto, message)
      if (changes.manifest.manifestId !== links.manifestId) told?.(changes.manifest, signer)
    })
  }

  /** The link key of a signer, if it is one in the epoch of this manifest; else it is empty. */
  #linkKeyIn({ signers }: Manifest, signer: number): Uint8Array {
    const { manifest, links = manifest } = this.#options
    const own = links.signers[signer]?.linkKey ?? new Uint8Array()
    return signers.some(({ linkKey }) => equalBytes(linkKey, own)) ? own : new Uint8Array()
  }

  #onSnapshot({ signer, changes }: Phase & { type: 'asking' }, offer: MessageOf<'snapshot'>): void {
    const { crypto, timers } = this.#ctx
    const { manifest } = changes
    timers.clear('offer')
    const digest = stateDigest(manifest, offer)
    if (!crypto.ed25519.verify(this.#linkKeyIn(manifest, signer), digest, offer.signature))
      return this.#refuse(signer, 'a snapshot that it did not sign')
    this.#trying(signer, () => {
      const phase = {
        type: 'fetching' as const,
        signer,
        changes,
        offer,
        snapshot: toHex(digest),
        body: new SnapshotBody(manifest.clusterId, offer),
      }
      this.#phase = phase
      this.#wait('fetch', FETCH_MS, () => this.#giveUp(signer))
      this.#fetch(phase)
    })
  }

  #fetch(phase: Phase & { type: 'fetching' }): void {
    const { signer, snapshot, body } = phase
    if (body.isWhole) return this.#beginTrial(phase)
    this.#ctx.send(signer, { type: 'part-request', snapshot, at: body.at })
    this.#wait('part', PART_MS, () => this.#giveUp(signer))
  }

  #onPart(phase: Phase & { type: 'fetching' }, { at, bytes }: MessageOf<'part'>): void {
    const { signer, body } = phase
    if (at !== body.at) return
    // An empty part: the signer has deleted the snapshot.
    if (bytes.length === 0) return this.#giveUp(signer)
    this.#trying(signer, () => {
      body.take(bytes)
      this.#fetch(phase)
    })
  }

  /** All parts are here: checks the digests, then begins the trial. */
  #beginTrial({ signer, changes, offer, body }: Phase & { type: 'fetching' }): void {
    this.#stopWaiting()
    const { executed } = offer
    const { trialMachine } = this.#options
    if (body.digest.digest() !== offer.pastDigest) refuse('snapshot', 'another past than its digest says')
    const learner = new Learner(this.#options)
    const outlines = [...outlinesIn(body.encoded)]
    const begun = begunJournal({ records: 0, executed, changes: changes.madeIn(outlines) })
    learner.restoreSnapshot(asLeft(outlines), encodeSnapshot(changes.manifest.clusterId, begun))
    if (learner.journal.logs.orderDigest !== offer.orderDigest) refuse('snapshot', 'another order than its digest says')
    play(trialMachine, body, learner)
    if (trialMachine.machineDigest() !== offer.machineDigest) refuse('snapshot', 'a state with another digest')
    // So that the bounds are those of the present epoch.
    this.#ctx.journal = learner.journal
    const linkKeyOf = (other: number) => this.#linkKeyIn(changes.manifest, other)
    const trial = new SnapshotTrial({
      ctx: this.#ctx,
      learner,
      trialMachine,
      digest: body.digest,
      isLasting: this.#isLasting,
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
          changes: learner.journal.epochs.changes,
          confirmedBy,
        })
      },
      failed: (reason) => this.#refuse(signer, `a snapshot that came to nothing: ${reason}`),
    })
    this.#phase = { type: 'rehearsing', signer, learner, trial }
    this.#follow(learner, { type: 'start', now: this.#ctx.now })
    for (const other of this.#linked) this.#follow(learner, { type: 'connected', now: this.#ctx.now, signer: other })
    trial.begin()
  }

  /**
   * Gives an event to the learner of the trial. Batches that it executes go to the trial; its
   * records are dropped.
   */
  #follow(learner: Learner, event: Event): void {
    for (const effect of learner.step(event)) {
      const phase = this.#phase
      if (phase.type !== 'rehearsing' || phase.learner !== learner) return
      if (effect.type === 'execute') phase.trial.derived(effect.executed)
      else if (effect.type !== 'persist') this.#ctx.effect(effect)
      else if (effect.record.type === 'forget')
        this.#refuse(phase.signer, 'a snapshot that came to nothing: what followed it was not the last word')
    }
  }

  #left(signer: number): void {
    const phase = this.#phase
    if (phase.type === 'rehearsing') phase.trial.disconnected(signer)
    else if ('signer' in phase && phase.signer === signer) this.#giveUp(signer)
  }

  /** Does something with what a signer sent. If that is malformed, another signer is asked. */
  #trying(signer: number, what: () => void): void {
    try {
      what()
    } catch (error) {
      if (!(error instanceof MusigError) || error.code !== 'BAD_ENCODING') throw error
      this.#refuse(signer, `a snapshot that is not what it says (${error.message})`)
    }
  }

  #refuse(signer: number, reason: string): void {
    this.#ctx.suspect(signer, reason)
    this.#giveUp(signer)
  }

  /** Gives this snapshot up and asks the next signer. */
  #giveUp(signer: number): void {
    this.#stopWaiting()
    if (this.#phase.type === 'rehearsing') this.#phase.trial.stop()
    this.#away.set(signer, this.#ctx.now)
    this.#ctx.journal = this.journal
    this.#phase = { type: 'choosing' }
    this.#choose()
  }

  #stopWaiting(): void {
    for (const name of ['choose', 'offer', 'part', 'fetch']) this.#ctx.timers.clear(name)
  }
}

/**
 * Loads a snapshot into the state machine of the trial. Errors: `BAD_ENCODING`, whatever the state
 * machine throws.
 */
function play(trialMachine: TrialMachine, body: SnapshotBody, { journal: { logs } }: Learner): void {
  try {
    trialMachine.restore(body.encoded, body.takeMachine(), logs)
  } catch (error) {
    refuse(
      'snapshot',
      `the state machine cannot read it: ${shorten(error instanceof Error ? error.message : String(error), 100)}`,
    )
  }
}
