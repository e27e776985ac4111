/**
 * State sync (protocol/peers.md): a node starts from a snapshot instead of the first batch.
 * The signers take turns as its source. The node downloads the source's snapshot, loads it into a
 * trial, and executes later batches on that until more signers than can be Byzantine confirm the
 * resulting state. This file chooses the source and drives these phases.
 */
import { type Id, shorten, toHex } from '../../base/bytes.js'
import { invariant, MusigError, present } from '../../base/errors.js'
import type { Effect, Event, Steppable } from '../core/events-and-effects.js'
import { NodeContext } from '../core/node-context.js'
import { ReconfigurationChain } from '../following/chain-verification.js'
import type { LearnerOptions } from '../following/learner.js'
import type { Manifest } from '../model/manifest.js'
import type { Message, MessageOf } from '../model/message.js'
import { LIMITS } from '../model/protocol-limits.js'
import { stateDigest } from '../model/signed-statement-digests.js'
import { witnessesNeeded } from '../model/witnesses.js'
import type { BlockCache } from './blocks.js'
import { Download } from './download.js'
import type { TemporaryFile } from './frames.js'
import { isCredibleSize, sizeOf } from './offered-sizes.js'
import type { EntryValidator } from './snapshot-parser.js'
import { SNAPSHOT_REFUSAL } from './snapshot-refusal.js'
import { SnapshotVerification, TARGET_MS, type Trial } from './snapshot-verification.js'

/** A trial that is being opened or is running in the background. */
export interface TrialHandle {
  /** Set once the snapshot is loaded and matches the digests that its source signed. */
  readonly trial: Trial | undefined
  /** Set if loading or executing has failed. */
  readonly error: Error | undefined
  /** Called at most once, when the trial's present state can be trusted. */
  confirm(signers: readonly number[]): void
  /** Called instead of `confirm`. `error` is given if the running trial has failed. */
  discard(error?: Error): void
}

export interface StateSyncOptions extends Pick<LearnerOptions, 'manifest' | 'crypto' | 'confirm'> {
  isSigner?: boolean | undefined
  /** The node's index in `links`, if it has one. */
  self?: number
  /** The signer to try first, so that not all nodes download from the same signer. */
  first: number
  /** Whether `first` continues a turn in which it has changed the manifest. */
  continuesTurn?: boolean
  /** For how long after the start the node waits for the link to the signer whose turn it is. */
  firstWaitMs?: number | undefined
  /** The manifest that assigns signer indexes to links. */
  links: Manifest
  /** The manifests of the epochs that the node itself has passed through. */
  ownManifests?: readonly Manifest[] | undefined
  /** The earliest epoch in which the cluster may still be, if that is not the epoch of `links`. */
  earliestEpoch?: number
  /** Called when a signer proves another manifest for which the links must be opened again. */
  onNewManifest: (manifest: Manifest, signer: number) => void
  /** Whether the node lacks the state machine of `links`, so that it only asks for other manifests. */
  lacksMachine?: boolean
  /** Given if the state machine of `links` is keyed. */
  validateEntry?: EntryValidator | undefined
  cache: BlockCache
  newFile: () => TemporaryFile
  /** `witnesses` is the `confirm` setting of the trial's learner. */
  openTrial: (download: Download, chain: ReconfigurationChain, witnesses: number) => TrialHandle
}

/** One signer's turn as the source. The optional fields are set one after another. */
interface Turn {
  signer: number
  startedAt: number
  chain?: ReconfigurationChain
  offer?: MessageOf<'snapshot'>
  download?: Download
  /** When the download began, and when it was complete. */
  fetchingAt?: number
  fetchedAt?: number
  handle?: TrialHandle
  verification?: SnapshotVerification
  /** The latest suspicion of the trial's learner against each signer. It may rest on a forgery. */
  suspicions: Map<number, Effect>
  error?: Error
}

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
/** Timeouts for a source to make its offer, to send one part, and to restore its link. */
const OFFER_MS = 90_000
const PART_MS = 30_000
const RECONNECT_MS = 5_000
/** A slow or Byzantine signer may not answer a request for blocks, so after this time the node requests the part. */
const BLOCKS_MS = 3_000
/** The timeout for a whole download, and what each of its parts adds to that. */
const FETCH_MS = 600_000
const FETCH_MS_PER_PART = 1_000
/** Verification may take this long, plus a multiple of the time that the turn has taken. */
const VERIFY_MS = 180_000
const CATCH_UP_FACTOR = 4
/** How long a trial waits for signers that are behind it, plus the time that the turn has taken. */
const AHEAD_MS = 15_000
/** The interval of repeated requests: for the sizes of other offers, and to keep a snapshot. */
const REPEAT_MS = 2_000
const POLL_MS = 20
/** How long the node avoids a signer whose snapshot failed, in milliseconds. */
const RETRY_SIGNER_MS = 60_000
/** How long the node avoids a signer that has refused to make a snapshot, in milliseconds. */
const RETRY_REFUSED_MS = 2_000

export class StateSync implements Steppable {
  readonly #ctx: NodeContext
  readonly linked = new Set<number>()
  /** A node without a confirmed state is neither behind nor left behind. */
  readonly furthest = undefined
  readonly beyondReach = undefined
  /** For each signer, the time until which the node does not ask it again. */
  readonly #avoidedUntil = new Map<number, number>()
  /** The size of the latest offer of each signer. */
  readonly #sizes = new Map<number, number>()
  /** The sources that have needed more than `FETCH_MS_PER_PART` for each part (SNAP-37). */
  readonly #slowSources = new Set<number>()
  /** The latest STATE-EPOCHS of each signer. A turn may end between it and its STATE message. */
  readonly #epochsDigests = new Map<number, Id>()
  #lastSource: number
  #turn: Turn | undefined
  #turnCount = 0
  #awaitsLinksUntil = 0
  #isOver = false

  constructor(private readonly options: StateSyncOptions) {
    this.#ctx = new NodeContext({ manifest: options.links, crypto: options.crypto })
    this.#lastSource = options.first - 1
  }

  get turnCount(): number {
    return this.#turnCount
  }

  /** How many signers must confirm a snapshot. */
  get needed(): number {
    return this.#neededFor(this.options.isSigner === true)
  }

  /** A signer cannot help to decide a batch of its snapshot, so a signer that has it must survive. */
  #neededFor(mustSurvive: boolean): number {
    const { byzantineBound, manifest } = this.#ctx
    const { ownManifests = [], confirm = 0 } = this.options
    const witnesses =
      this.#turn?.chain?.witnessesNeeded(this.#isMember, ownManifests) ??
      witnessesNeeded(manifest, ownManifests, this.#isMember)
    return Math.max(witnesses, byzantineBound + 1, mustSurvive ? manifest.crashBound + 1 : 0, confirm)
  }

  get #isMember(): boolean {
    return (this.options.self ?? -1) >= 0
  }

  #includesHonestSigner(signers: readonly number[]): boolean {
    if (signers.length >= this.#neededFor(false)) return true
    const linkKeys = signers.map((signer) => this.#linkKeyOf(signer))
    return this.#turn?.chain?.includesHonestSigner(linkKeys, this.#isMember, this.options.ownManifests) === true
  }

  /**
   * How many signers must have executed a batch before the trial does (SNAP-29). A signer can
   * neither roll back a batch of its snapshot nor help to decide it.
   */
  get #witnesses(): number {
    return this.options.isSigner ? this.needed : (this.options.confirm ?? 0)
  }

  get #absentSigners(): number[] {
    const { links, isSigner, self = -1 } = this.options
    if (!isSigner || self < 0) return []
    return [...links.signers.keys()].filter((signer) => signer !== self && !this.linked.has(signer))
  }

  get distrusted(): ReadonlySet<number> {
    return this.#turn?.handle?.trial?.learner.distrusted ?? new Set()
  }

  get reportedCounts(): ReadonlyMap<number, number> {
    return this.#turn?.handle?.trial?.learner.reportedCounts ?? new Map()
  }

  get progress(): StateSyncProgress {
    const { signer = null, download, handle, verification } = this.#turn ?? {}
    const phase = handle ? 'rehearsing' : download ? 'fetching' : signer === null ? 'choosing' : 'asking'
    return {
      phase: this.#isOver ? 'over' : phase,
      signer,
      bytes: download?.parser.at ?? 0,
      ofBytes: download?.parser.bytes ?? 0,
      confirmed: verification?.confirmed.length ?? 0,
      needed: this.needed,
    }
  }

  get wakeAt(): number | undefined {
    const wakes = [this.#ctx.timers.next, this.#turn?.handle?.trial?.learner.wakeAt].filter((at) => at !== undefined)
    return wakes.length > 0 && !this.#isOver ? Math.min(...wakes) : undefined
  }

  step(event: Event): Effect[] {
    if (this.#isOver) return []
    this.#ctx.now = Math.max(this.#ctx.now, event.now)
    if (event.type === 'start') {
      this.#wait('choose', CONNECT_WAIT_MS, () => {})
      this.#awaitsLinksUntil = this.#ctx.now + (this.options.firstWaitMs ?? 0)
    }
    if (event.type === 'connected') this.linked.add(event.signer)
    if (event.type === 'disconnected') this.linked.delete(event.signer)
    if (event.type === 'message' && event.message.type === 'state-epochs')
      this.#epochsDigests.set(event.from, event.message.epochsDigest)
    try {
      if (this.#turn) this.#handle(this.#turn, event)
      this.#ctx.timers.run(this.#ctx.now)
    } catch (error) {
      this.#onError(error as Error)
    }
    if (!this.#turn && !this.#isOver && !this.#ctx.timers.has('choose')) this.#choose()
    return this.#ctx.takeEffects()
  }

  /** Discards a snapshot that is not confirmed. Its blocks stay in the cache. */
  stop(): void {
    this.#giveUp()
    this.#isOver = true
  }

  #handle(turn: Turn, event: Event): void {
    if (turn.handle?.error) throw turn.handle.error
    if (event.type === 'message') this.#receive(turn, event.from, event.message)
    if (event.type === 'disconnected') turn.verification?.disconnected(event.signer)
    if (turn.handle) return this.#follow(turn, event)
    if ((event.type !== 'connected' && event.type !== 'disconnected') || event.signer !== turn.signer) return
    // Every signer closes its links at the end of an epoch, so a lost link is routine.
    if (event.type === 'disconnected') this.#wait('part', RECONNECT_MS, () => this.#giveUp(0))
    else if (turn.download) this.#fetch(turn, turn.download)
    else this.#ask(turn)
  }

  #receive(turn: Turn, from: number, message: Message): void {
    const { signer, chain, download, handle } = turn
    if (message.type === 'state') {
      const epochsDigest = this.#epochsDigests.get(from)
      // The other digests would also confirm a history with an entry in the wrong epoch (SNAP-17).
      if (epochsDigest !== undefined) turn.verification?.onState(from, { ...message, epochsDigest })
      return
    }
    if (message.type === 'snapshot') {
      this.#sizes.set(from, sizeOf(message))
      if (from === signer && chain && !download) turn.offer = message
      return this.#considerOffer(turn)
    }
    if (from !== signer || handle) return
    if (message.type === 'changes' && !chain) return this.#onReconfigurations(turn, message)
    if (message.type !== 'part' && message.type !== 'blocks') return
    if (message.snapshot !== (download ?? SNAPSHOT_REFUSAL).snapshot) return
    if (!download || (message.type === 'part' && message.bytes.length === 0)) return this.#giveUp(RETRY_REFUSED_MS)
    if (download.receive(message)) this.#fetch(turn, download)
  }

  #choose(): void {
    const { now } = this.#ctx
    const candidates = [...this.linked].filter((signer) => now >= (this.#avoidedUntil.get(signer) ?? now))
    candidates.sort((a, b) => a - b)
    const signer = candidates.find((candidate) => candidate > this.#lastSource) ?? candidates[0]
    // Otherwise sources whose links open first could keep the turns by changing the manifest.
    const isNextAwaited = signer !== (this.#lastSource + 1) % this.options.links.n && now < this.#awaitsLinksUntil
    if (signer === undefined || isNextAwaited) return this.#wait('choose', CONNECT_WAIT_MS, () => {})
    this.#lastSource = signer
    this.#turnCount++
    this.#wait('phase', OFFER_MS, () => this.#giveUp())
    this.#ask({ signer, startedAt: now })
  }

  #ask({ signer, startedAt }: Pick<Turn, 'signer' | 'startedAt'>): void {
    invariant(!this.#isOver, 'no turn begins after state sync has ended')
    invariant(!this.#turn?.download, 'a download is closed before its turn is replaced')
    this.#turn = { signer, startedAt, suspicions: new Map() }
    for (const name of ['part', 'repeat']) this.#ctx.timers.clear(name)
    this.#ctx.send(signer, { type: 'changes-request' })
    if (!this.options.lacksMachine) this.#ctx.send(signer, { type: 'lasting-snapshot-request' })
  }

  #wait(name: string, ms: number, onTimeout: () => void): void {
    this.#ctx.timers.set(name, this.#ctx.now + ms, onTimeout)
  }

  #repeat(send: () => void): void {
    send()
    this.#wait('repeat', REPEAT_MS, () => this.#repeat(send))
  }

  #onReconfigurations(turn: Turn, message: MessageOf<'changes'>): void {
    turn.chain = new ReconfigurationChain(this.options.manifest)
    turn.chain.verify(this.#ctx.crypto, message)
    this.#requireLinksOf(turn, turn.chain.manifest)
    if (this.options.lacksMachine) this.#giveUp()
  }

  /** Ends the turn unless the links lead to exactly the signers of this manifest. */
  #requireLinksOf({ signer }: Turn, manifest: Manifest): void {
    const { links, first, continuesTurn, earliestEpoch = links.epoch, onNewManifest } = this.options
    if (servesLinks(links, manifest)) return
    const isFirstTurn = this.#turnCount === 1 && signer === first
    // If the first source could lead back, it could keep its turn by alternating two epochs.
    const mayGoBack = manifest.epoch >= earliestEpoch && !isFirstTurn
    if (manifest.epoch <= links.epoch && !mayGoBack) return this.#giveUp()
    // Each change renews the time limits, and a step can be dated to every epoch that the node has missed.
    if (isFirstTurn && continuesTurn) return this.#giveUp(RETRY_REFUSED_MS)
    this.stop()
    onNewManifest(manifest, signer)
  }

  #linkKeyOf(signer: number): Uint8Array {
    return this.options.links.signers[signer]?.linkKey ?? new Uint8Array()
  }

  /** Starts the download once the source has made an offer of a credible size. */
  #considerOffer(turn: Turn): void {
    const { signer, chain, offer } = turn
    if (!chain || !offer || turn.download) return
    if (!this.#ctx.crypto.ed25519.verify(this.#linkKeyOf(signer), stateDigest(chain.manifest, offer), offer.signature))
      return this.#reject('a snapshot that it did not sign')
    if (!this.options.validateEntry && offer.machineBytes > LIMITS.snapshotBytes)
      return this.#reject(`a snapshot with a state of more than ${LIMITS.snapshotBytes} bytes`)
    const includesHonest = (signers: number[]) => this.#includesHonestSigner(signers)
    if (!isCredibleSize(sizeOf(offer), this.#sizes, includesHonest)) return this.#requestSizes()
    this.#ctx.timers.clear('repeat')
    const { cache, newFile, validateEntry } = this.options
    turn.download = new Download(chain.manifest, offer, cache, newFile, validateEntry)
    turn.download.parser.start()
    turn.fetchingAt = this.#ctx.now
    this.#wait('phase', FETCH_MS + (FETCH_MS_PER_PART * sizeOf(offer)) / LIMITS.partBytes, () => this.#giveUp())
    this.#fetch(turn, turn.download)
  }

  #requestSizes(): void {
    const unheard = () => [...this.linked].filter((signer) => !this.#sizes.has(signer))
    if (unheard().length === 0) return this.#giveUp(RETRY_REFUSED_MS)
    if (this.#ctx.timers.has('repeat')) return
    this.#repeat(() => {
      for (const signer of unheard()) this.#ctx.send(signer, { type: 'lasting-snapshot-request' })
    })
  }

  #fetch(turn: Turn, download: Download): void {
    if (download.parser.isComplete) return this.#load(turn, download)
    this.#ctx.send(turn.signer, download.request)
    this.#requirePace(turn, download)
    if (!download.usesBlocks) return this.#wait('part', PART_MS, () => this.#giveUp())
    this.#wait('part', BLOCKS_MS, () => {
      download.usesBlocks = false
      this.#fetch(turn, download)
    })
  }

  /**
   * Whether a source must be fast. Once more signers than can be Byzantine were slow, the cause is
   * this node or its link, and a further change of the source would not help.
   */
  #mustBeFast(signer: number): boolean {
    return !this.#slowSources.has(signer) && this.#slowSources.size <= this.#ctx.byzantineBound
  }

  /** A source could otherwise keep its turn by sending each part just before the timeout (SNAP-37). */
  #requirePace({ signer, fetchingAt }: Turn, { parser }: Download): void {
    if (!this.#mustBeFast(signer)) return
    const dueAt = present(fetchingAt, 'the start of a download') + fastDownloadMs(parser.at)
    this.#ctx.timers.set('pace', dueAt, () => {
      this.#slowSources.add(signer)
      this.#giveUp(RETRY_REFUSED_MS)
    })
  }

  /**
   * Returns how much of the turn so far lengthens the verification. A source that takes its time for
   * a false snapshot would otherwise get several times as much again (SNAP-37).
   */
  #creditedMs({ signer, startedAt, fetchedAt, download }: Turn): number {
    const sourceMs = present(fetchedAt, 'the end of a download') - startedAt
    const excessMs = sourceMs - fastDownloadMs(present(download, 'a download').parser.bytes)
    if (excessMs <= 0 || !this.#mustBeFast(signer)) return this.#ctx.now - startedAt
    this.#slowSources.add(signer)
    return this.#ctx.now - startedAt - excessMs
  }

  #load(turn: Turn, download: Download): void {
    invariant(this.#turn === turn && !turn.handle, 'only the current turn opens a trial, and only one')
    this.#stopWaiting()
    turn.fetchedAt = this.#ctx.now
    this.options.cache.clear()
    // The source prunes no batch after a snapshot that is in use.
    this.#repeat(() => this.#ctx.send(turn.signer, download.request))
    const handle = this.options.openTrial(download, present(turn.chain, 'the chain of a download'), this.#witnesses)
    turn.handle = handle
    const poll = (): void => {
      if (handle.trial) this.#verify(turn, handle.trial, download.offer.executed)
      else this.#wait('phase', POLL_MS, poll)
    }
    poll()
  }

  #verify(turn: Turn, trial: Trial, executed: number): void {
    invariant(this.#turn === turn && !turn.verification, 'a trial is verified once, and during its turn')
    const creditedMs = this.#creditedMs(turn)
    const verification = new SnapshotVerification({
      ...{ ctx: this.#ctx, trial, executed, provider: turn.signer },
      needed: executed > 0 ? this.needed : this.#neededFor(false),
      confirm: this.options.confirm ?? 0,
      witnesses: this.#witnesses,
      includesHonestSigner: (signers) => this.#includesHonestSigner(signers),
      linkKeyOf: (signer) => this.#linkKeyOf(signer),
      // A false snapshot can make the trial's learner distrust every honest signer.
      signers: () => this.linked,
      absent: () => this.#absentSigners,
      confirmed: (signers) => {
        invariant(this.#turn === turn, 'a trial that was discarded or confirmed is not confirmed again')
        const mayLackOne = this.#absentSigners.length > 0 && signers.length + 1 >= this.#neededFor(false)
        invariant(mayLackOne || this.#includesHonestSigner(signers), 'enough signers have confirmed (SNAP-18, SNAP-31)')
        this.#stopWaiting()
        this.#turn = undefined
        this.#isOver = true
        for (const suspicion of turn.suspicions.values()) this.#ctx.effect(suspicion)
        turn.handle?.confirm(signers)
      },
      failed: (reason) => this.#reject(`a snapshot that could not be verified: ${reason}`),
      unusable: () => this.#giveUp(RETRY_REFUSED_MS),
    })
    turn.verification = verification
    const expire = (): void => (verification.hasEnoughSigners ? this.#giveUp() : this.#wait('phase', VERIFY_MS, expire))
    // Each Byzantine signer can use up the wait for a point before an honest one has its turn.
    const limitMs = Math.max(VERIFY_MS, 2 * (this.#ctx.byzantineBound + 1) * TARGET_MS)
    this.#wait('phase', limitMs + CATCH_UP_FACTOR * creditedMs, expire)
    this.#giveUpIfAhead(verification, AHEAD_MS + creditedMs)
    this.#startLearner(turn)
    verification.start()
  }

  /** The source may have executed a batch that the others cannot obtain without this node. */
  #giveUpIfAhead(verification: SnapshotVerification, waitMs: number): void {
    const { executed } = verification
    this.#wait('ahead', waitMs, () => {
      if (verification.executed === executed && verification.isTooFarAhead) this.#giveUp()
      else this.#giveUpIfAhead(verification, waitMs)
    })
  }

  #startLearner(turn: Turn): void {
    const { now } = this.#ctx
    this.#follow(turn, { type: 'start', now })
    for (const signer of this.linked) this.#follow(turn, { type: 'connected', now, signer })
  }

  /** Passes an event to the trial's learner, and the batches that it orders to the verification. */
  #follow(turn: Turn, event: Event): void {
    const trial = turn.handle?.trial
    if (this.#turn !== turn || !trial || !turn.verification) return
    const effects = trial.step(event)
    if (effects.some(({ type }) => type === 'next-epoch')) this.#requireLinksOf(turn, trial.learner.journal.manifest)
    for (const effect of effects) {
      if (this.#turn !== turn) return
      if (effect.type === 'execute') turn.verification.onBatchOrdered(effect.executed)
      else if (effect.type === 'next-epoch') this.#startLearner(turn)
      else if (effect.type === 'suspect') turn.suspicions.set(effect.signer, effect)
      else this.#ctx.effect(effect)
    }
  }

  /** A false snapshot can break any assumption of the code that runs it, which ends a turn. */
  #onError(error: Error): void {
    const code = error instanceof MusigError ? error.code : undefined
    if (!this.#turn || code === 'STORE_FAILED' || (!this.#turn.handle && code !== 'BAD_ENCODING')) throw error
    if (!this.#turn.verification) return this.#reject(`an invalid snapshot (${shorten(error.message, 200)})`)
    // Later batches can halt the trial of a true snapshot, or be rolled back.
    this.#turn.error = error
    this.#giveUp()
  }

  #reject(reason: string): void {
    if (this.#turn) this.#ctx.suspect(this.#turn.signer, 'invalid-snapshot', reason)
    this.#giveUp(RETRY_SIGNER_MS, false)
  }

  /** Ends the current turn, so that the next signer becomes the source. */
  #giveUp(avoidMs = RETRY_SIGNER_MS, keepsBlocks = true): void {
    if (!this.#turn) return
    const { signer, download, handle, verification, error } = this.#turn
    this.#turn = undefined
    this.#stopWaiting()
    verification?.stop()
    handle?.discard(error)
    download?.history.close()
    download?.close(keepsBlocks)
    this.#avoidedUntil.set(signer, this.#ctx.now + avoidMs)
  }

  #stopWaiting(): void {
    for (const name of ['phase', 'part', 'pace', 'repeat', 'ahead']) this.#ctx.timers.clear(name)
  }
}

/** Returns the time in which a fast source sends this many bytes. It may pause for one timeout. */
function fastDownloadMs(bytes: number): number {
  return PART_MS + (FETCH_MS_PER_PART * bytes) / LIMITS.partBytes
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
