/**
 * Observes a simulated run for the play page. Tracks the messages in flight and the progress of
 * each batch, and writes the event log.
 */

import { setBitsOf } from '../../base/bitmap.js'
import type { Id } from '../../base/bytes.js'
import { signedStatements } from '../../inspect/verification/signed-statements.js'
import { ATTACK_DESCRIPTIONS, type AttackName } from '../../protocol/attacks/attack-catalog.js'
import type { Effect } from '../../protocol/core/events-and-effects.js'
import type { Evidence, EvidenceKind } from '../../protocol/model/evidence.js'
import { fairOrderOf, fairThresholdsOf, millisecondsOf, reportsOf } from '../../protocol/model/fair-order.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { batchIdOf, type Message } from '../../protocol/model/message.js'
import { scoreOf } from '../../protocol/model/ordering-score.js'
import { type Batch, transactionId } from '../../protocol/model/transaction.js'
import type { DurableRecord } from '../../protocol/model/write-ahead-log-records.js'
import type { Accusation } from '../history-of-simulated-run.js'
import { type Run, verifyAccusation } from '../set-up-simulation.js'
import { type MessageInFlight, type RunObserver, START_UNIX_SECONDS } from '../simulated-cluster.js'
import { ArrivedSignatures, type Signatures, signaturesIn, signaturesOf } from './arrived-signatures.js'
import { EVENT_TEXTS } from './event-descriptions.js'
import { styleIndexOf } from './message-styles.js'
import { DisplayNames } from './short-names-for-transactions.js'

/** A message in flight, with the index of its style and the name of its subject. */
export interface ShownFlight extends MessageInFlight {
  readonly mark: number
  readonly label: string
}

/** The progress of a batch: its phase, and the signers that have completed each step. */
export interface BatchProgress {
  readonly id: Id
  readonly held: Set<number>
  readonly voted: Set<number>
  /**
   * The signers that accepted an order in ballot `acceptedIn`, the highest ballot with any accept.
   */
  accepted: Set<number>
  acceptedIn: number
  readonly arrived: ArrivedSignatures
  readonly executed: Set<number>
  /** Whether the batch was skipped, because all its transactions had already been executed. */
  isRepeated: boolean
  /** The highest ballot that any signer has started. */
  ballot: number
  phase: string
  /** `fast` if the votes alone decided the batch, otherwise the number of the deciding ballot. */
  decided: 'fast' | number | undefined
  /** With fair order, a sentence that says when a majority had each transaction. */
  majorityTimes?: string
}

/**
 * One line of the event log. `phase` (1a to 3b) is set if the event belongs to a protocol phase.
 */
export interface LogLine {
  readonly atMs: number
  readonly text: string
  readonly phase?: string
}

/** The maximum length of the event log. The oldest lines are dropped. */
const MAX_LINES = 500

export class Watcher implements RunObserver {
  readonly batches = new Map<Id, BatchProgress>()
  readonly lines: LogLine[] = []
  /** Maps each provably faulty signer to the signers that hold evidence against it. */
  readonly provablyFaulty = new Map<number, Set<number>>()
  /** For each provably faulty signer, what it has signed according to the first evidence against it. */
  readonly contradictions = new Map<number, string[]>()
  /** All reported evidence, each item verified against the manifest alone. */
  readonly accusations: Accusation[] = []
  /** Maps each suspected signer to the reasons that other nodes gave. */
  readonly suspected = new Map<number, Set<string>>()
  /** The styles of the messages that have been sent so far. */
  readonly marks = new Set<number>()
  #run: Run | undefined
  #names: DisplayNames | undefined
  #flights: ShownFlight[] = []
  readonly #arrivals = new Set<number>()
  #faults = 0
  readonly #loggedEvents = new Set<string>()
  readonly #kinds = new Set<string>()

  watch(run: Run): void {
    this.#run = run
    this.#names = new DisplayNames(run)
  }

  get names(): DisplayNames {
    if (!this.#names) throw new Error('the watcher has no run; call watch() first')
    return this.#names
  }

  /**
   * Returns the messages in flight at time `ms`, and discards those that have arrived or were lost.
   */
  flightsAt(ms: number): readonly ShownFlight[] {
    if (this.#flights.some((flight) => flight.arrivesAt <= ms || flight.isLost()))
      this.#flights = this.#flights.filter((flight) => {
        const isLost = flight.isLost()
        if (!isLost && flight.arrivesAt <= ms) this.#arrivals.add(flight.arrivesAt)
        return !isLost && flight.arrivesAt > ms
      })
    return this.#flights
  }

  /** Returns the sorted times of the message arrivals between the previous call and `ms`. */
  takeArrivals(ms: number): number[] {
    this.flightsAt(ms)
    const times = [...this.#arrivals].sort((a, b) => a - b)
    this.#arrivals.clear()
    return times
  }

  /** Returns the arrival time of the next message, or undefined if no message is in flight. */
  nextArrivalAt(ms: number): number | undefined {
    let next: number | undefined
    for (const { arrivesAt } of this.flightsAt(ms)) if (next === undefined || arrivesAt < next) next = arrivesAt
    return next
  }

  /** Whether an event of this kind, such as `prepare`, has been logged. */
  hasOccurred(kind: string): boolean {
    return this.#kinds.has(kind)
  }

  /** Adds the faults that were injected since the previous call to the event log. */
  logNewFaults(atMs: number): void {
    const fired = this.#run?.world.fired ?? []
    if (fired.length === this.#faults) return
    for (const text of fired.slice(this.#faults)) this.log(atMs, `${text.charAt(0).toUpperCase()}${text.slice(1)}.`)
    this.#faults = fired.length
  }

  log(atMs: number, text: string, phase?: string): void {
    this.lines.push({ atMs, text, ...(phase === undefined ? {} : { phase }) })
    if (this.lines.length > MAX_LINES) this.lines.shift()
  }

  /** Logs that a signer has become Byzantine. */
  logAttack(signer: number, strategy: AttackName, atMs: number): void {
    this.log(atMs, `Signer ${signer} is now Byzantine (${strategy}): it ${ATTACK_DESCRIPTIONS[strategy]}.`)
  }

  sent(flight: MessageInFlight): void {
    const mark = styleIndexOf(flight.message)
    if (mark === undefined) return
    const { from, leavesAt, message } = flight
    const batchId = batchIdOf(message)
    const { clusterId = '' } = this.#run?.manifest ?? {}
    const relayed = (message.type === 'relay' ? message.transactions : []).map((transaction) =>
      this.names.transaction(transactionId(clusterId, transaction)),
    )
    this.marks.add(mark)
    this.#flights.push({
      ...flight,
      mark,
      label: batchId === undefined ? relayed.join('+') : this.names.batch(batchId),
    })
    if (batchId !== undefined) this.#trackPhase(from, leavesAt, batchId, message)
    if (message.type === 'report-request')
      this.#logOnce(`reports ${from} ${leavesAt}`, leavesAt, EVENT_TEXTS.askedForReports(from))
    for (const name of relayed) this.#logOnce(`relay ${name}`, leavesAt, EVENT_TEXTS.relayed(from, name))
  }

  received(from: number, to: number, message: Message): void {
    const batchId = batchIdOf(message)
    const manifest = batchId === undefined ? undefined : this.#manifestOf(batchId)
    if (!this.#run || batchId === undefined || !manifest) return
    const sender = this.#run.world.signerIndexes.indexIn(manifest, from)
    for (const signatures of signaturesIn(message, sender)) this.#collect(to, batchId, signatures)
  }

  #manifestOf(batchId: Id): Manifest | undefined {
    const { batches, manifests } = this.#run?.world.recorder ?? {}
    return manifests?.get(batches?.get(batchId)?.epoch ?? -1)
  }

  #collect(host: number, batchId: Id, [kind, indexes]: Signatures): void {
    const { epoch = 0, n = 0 } = this.#manifestOf(batchId) ?? {}
    // A Byzantine signer may name signers that do not exist.
    const hosts = indexes.filter((index) => index >= 0 && index < n).map((index) => this.#hostOf(epoch, index))
    this.#progressOf(batchId).arrived.add(kind, host, hosts)
  }

  /** Describes a new batch. With fair order, the text gives the majority times. */
  #describeProposal(host: number, batch: Batch): string {
    const name = this.names.batch(batch.id)
    const [reports, manifest] = [reportsOf(batch), this.#run?.world.recorder.manifests.get(batch.epoch)]
    if (!reports || !manifest) return EVENT_TEXTS.taken(host, name)
    const times = fairOrderOf(reports, fairThresholdsOf(manifest))
      .slice(0, batch.txIds.length)
      .map((one) => `${this.names.transaction(one.txId)} at ${millisecondsOf(one) - 1000 * START_UNIX_SECONDS} ms`)
    const majorityTimes = `A majority had ${times.join(', and ')}.`
    this.#progressOf(batch.id).majorityTimes = majorityTimes
    return `${EVENT_TEXTS.built(host, name, reports.length)} ${majorityTimes}`
  }

  onEffect(host: number, effect: Effect): void {
    const atMs = this.#run?.world.timeline.now ?? 0
    switch (effect.type) {
      case 'persist':
        return this.#recorded(host, atMs, effect.record)
      case 'execute': {
        const { batch, heights, skipped } = effect.executed
        const progress = this.#progressOf(batch.id)
        if (progress.executed.size === 0) {
          const name = this.names.batch(batch.id)
          const positions = [...heights].map(([key, height]) => `position ${height} on key “${key}”`).join(' and ')
          progress.isRepeated = skipped.size === batch.transactions.length
          this.log(
            atMs,
            progress.isRepeated
              ? `Signer ${host} skips ${name}, which was already executed.`
              : `Signer ${host} executes ${name}${positions === '' ? '' : `: ${positions}`}.`,
          )
        }
        progress.executed.add(host)
        return
      }
      case 'accuse':
        return this.#onEvidence(host, atMs, effect.evidence)
      case 'suspect': {
        const reasons = this.suspected.get(effect.signer) ?? new Set()
        this.suspected.set(effect.signer, reasons.add(effect.reason))
        if (['invalid-vote-share', 'unknown-history'].includes(effect.code) && effect.batchId !== null) {
          const signer = this.#hostOf(this.#manifestOf(effect.batchId)?.epoch ?? 0, effect.signer)
          this.batches.get(effect.batchId)?.arrived.rejectVote(signer)
        }
        return
      }
      case 'reply':
        if (effect.status === 'rejected')
          this.log(atMs, `Signer ${host} rejects ${this.names.transaction(effect.txId)}: ${effect.reason}.`)
        return
      default:
    }
  }

  #hostOf(epoch: number, signerIndex: number): number {
    const { recorder, signerIndexes } = this.#run?.world ?? {}
    const manifest = recorder?.manifests.get(epoch)
    return signerIndexes && manifest ? signerIndexes.hostOf(manifest, signerIndex) : signerIndex
  }

  #progressOf(id: Id): BatchProgress {
    let progress = this.batches.get(id)
    if (!progress) {
      progress = {
        id,
        held: new Set(),
        voted: new Set(),
        accepted: new Set(),
        acceptedIn: -1,
        arrived: new ArrivedSignatures(),
        executed: new Set(),
        isRepeated: false,
        ballot: 0,
        phase: '1a',
        decided: undefined,
      }
      this.batches.set(id, progress)
    }
    return progress
  }

  #recorded(host: number, atMs: number, record: DurableRecord): void {
    switch (record.type) {
      case 'batch': {
        const progress = this.#progressOf(record.batch.id)
        if (progress.held.size === 0)
          this.#logOnce(`1a ${record.batch.id}`, atMs, this.#describeProposal(host, record.batch), '1a')
        progress.held.add(host)
        return
      }
      case 'vote':
        this.#progressOf(record.batchId).voted.add(host)
        this.#progressOf(record.batchId).arrived.add('votes', host, [host])
        return
      case 'accept':
      case 'accept-lock': {
        const { batchId, ballot } = record.type === 'accept' ? record.order : { ...record, ...record.lock }
        const progress = this.#progressOf(batchId)
        progress.arrived.add(ballot, host, [host])
        if (ballot > progress.acceptedIn) {
          progress.accepted = new Set()
          progress.acceptedIn = ballot
        }
        if (ballot === progress.acceptedIn) progress.accepted.add(host)
        return
      }
      case 'certificate': {
        const { certificate } = record
        const progress = this.#progressOf(certificate.batchId)
        if (progress.decided !== undefined) return
        const isFast = certificate.type === 'fast'
        this.#collect(host, certificate.batchId, signaturesOf(certificate))
        // Count the certificate's signers too, because a Byzantine signer may sign without a
        // record.
        if (certificate.type === 'slow')
          for (const signerIndex of setBitsOf(certificate.signers))
            progress.accepted.add(this.#hostOf(certificate.epoch, signerIndex))
        progress.decided = isFast ? 'fast' : certificate.ballot
        progress.phase = isFast ? '2' : '3b'
        const name = this.names.batch(certificate.batchId)
        this.log(
          atMs,
          isFast ? EVENT_TEXTS.decidedByVotes(host, name) : EVENT_TEXTS.decidedByAccepts(name),
          progress.phase,
        )
        return
      }
      default:
    }
  }

  /** Updates a batch's phase from a sent message, and logs the first message of each phase. */
  #trackPhase(host: number, atMs: number, batchId: Id, message: Message): void {
    const name = this.names.batch(batchId)
    const progress = this.#progressOf(batchId)
    switch (message.type) {
      case 'vote':
        if (progress.phase === '1a') progress.phase = '1b'
        return this.#logOnce(`1b ${batchId}`, atMs, EVENT_TEXTS.votes(name), '1b')
      case 'order': {
        const { ballot, value } = message.order
        const { n = 0, hasLockRound = false, fastQuorum = 0 } = this.#run?.manifest ?? {}
        const tally = value.tallies && { votes: value.tallies.m, base: value.base, inc: value.tallies.inc }
        const votes = tally && { agreeing: scoreOf(tally), counted: tally.votes }
        const score = votes ? ({ ...votes, n, fastQuorum, hasLockRound, path: 'slow' } as const) : undefined
        const text = EVENT_TEXTS.ordered(host, name, ballot, { hasLockRound, score })
        const phase = hasLockRound ? 'lock' : '3a'
        if (progress.decided === undefined && !this.#loggedEvents.has(`3a ${batchId} ${ballot}`)) progress.phase = phase
        return this.#logOnce(`${phase} ${batchId} ${ballot}`, atMs, text, phase)
      }
      case 'lock':
        if (progress.decided === undefined) progress.phase = '3a'
        return this.#logOnce(`3a ${batchId} ${message.lock.ballot}`, atMs, EVENT_TEXTS.locked(host, name), '3a')
      case 'timeout':
        return this.#logOnce(`timeout ${batchId} ${message.ballot}`, atMs, EVENT_TEXTS.timedOut(host, name))
      case 'prepare':
        progress.ballot = Math.max(progress.ballot, message.ballot)
        return this.#logOnce(
          `prepare ${batchId} ${message.ballot}`,
          atMs,
          EVENT_TEXTS.prepared(host, name, message.ballot),
        )
      case 'notice':
        return this.#logOnce(`notice ${batchId} ${message.ballot}`, atMs, EVENT_TEXTS.noticed(name))
      default:
    }
  }

  #logOnce(what: string, atMs: number, text: string, phase?: string): void {
    if (this.#loggedEvents.has(what)) return
    this.#loggedEvents.add(what)
    this.#kinds.add(what.split(' ', 1)[0] ?? '')
    this.log(atMs, text, phase)
  }

  #onEvidence(host: number, atMs: number, evidence: Evidence): void {
    const run = this.#run
    if (!run) return
    const manifest = run.world.hosts[host]?.manifest ?? run.manifest
    const accusation = verifyAccusation(run, { by: host, evidence, manifest })
    this.accusations.push(accusation)
    if (accusation.judgement.type === 'fault') return
    for (const signer of accusation.judgement.signers) {
      const holders = this.provablyFaulty.get(signer) ?? new Set()
      this.provablyFaulty.set(signer, holders.add(host))
      if (!this.contradictions.has(signer))
        this.contradictions.set(signer, signedStatements(evidence, run.world.signerIndexes.indexIn(manifest, signer)))
      this.#logOnce(
        `convicted ${signer}`,
        atMs,
        `Signer ${host} can prove that signer ${signer} is faulty: ${EVIDENCE_DESCRIPTIONS[evidence.type]}. Anyone can verify the evidence.`,
      )
    }
  }
}

/** Describes, for the event log, what each kind of evidence proves about a signer. */
const EVIDENCE_DESCRIPTIONS: Record<EvidenceKind, string> = {
  'double-vote': 'it signed two different votes on one transaction',
  'incoherent-votes': 'its votes on two transactions contradict each other',
  'double-endorsement': 'it endorsed two orders where only one is allowed',
  'double-accept': 'it accepted two orders where only one is allowed',
  'false-promise': 'its promise denies an order that it had accepted',
  'double-order': 'it proposed two different orders for one transaction',
  'false-order': 'it proposed an order that does not follow from the votes',
  'double-batch': 'it proposed two batches with the same sequence number',
  'double-report': 'it signed two arrival reports with the same sequence number',
}
