/** Signers that respond to the requests of `musig inspect faults` as a test sets them up, in virtual time. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { MusigError, present } from '../../../src/lib/base/errors.js'
import type { Client } from '../../../src/lib/client/client.js'
import type { EvidenceSummary, Suspicion } from '../../../src/lib/protocol/contract/status.js'
import type { MissingMessage } from '../../../src/lib/protocol/diagnostics/omission-report.js'
import { KIND_OF_SUSPICION, type SuspicionCode } from '../../../src/lib/protocol/model/suspicion.js'
import type { History, Listed } from './epoch-histories.js'

export const ROUTES = ['status', 'conduct', 'evidence', 'chain'] as const
type Route = (typeof ROUTES)[number]

/** A client waits this much longer than the timeout of a request. */
const GRACE_MS = 1000
const PROMPT_MS = 10

/** What one signer responds. It names other signers by their numbers, which `MockCluster` turns into indexes. */
export class MockSigner {
  suspicion: Suspicion[] = []
  missing: MissingMessage[] = []
  evidence: EvidenceSummary[] = []
  absent: number[] = []
  skewMs: number[] = []
  readyForMs = 90 * 86_400_000
  diskWaitMs = 0
  /** A false epoch and a false chain of reconfigurations. */
  epoch: number | undefined
  chain: unknown[] | undefined
  readonly documents = new Map<string, unknown>()
  readonly errors: Partial<Record<Route, Error>> = {}
  /** The part of the longest possible wait that a response takes. Beyond 1, it never comes. */
  readonly slowness: Partial<Record<Route, number>> = {}

  suspect(signer: number, code: SuspicionCode, ageMs: number, episodes = 1): void {
    const report = { signer, kind: KIND_OF_SUSPICION[code], code, reason: code, count: 1, batchIds: [] }
    this.suspicion.push({ ...report, since: '', last: '', ageMs: Math.max(0, ageMs), episodes })
  }

  miss(signer: number, ageMs: number, hasResumed: boolean): void {
    const batchId = this.missing.length.toString(16).padStart(64, '0')
    this.missing.push({ signer, duty: 'answer', batchId, ageMs, isCertain: true, hasResumed })
  }

  list({ claim, document }: Listed, ageMs: number): void {
    const file = `${this.evidence.length}.json`
    this.evidence.push({ ...claim, file, since: new Date(Date.now() - ageMs).toISOString() })
    this.documents.set(file, document)
  }
}

export class MockCluster {
  /** By number. An evicted signer is down. */
  readonly signers: MockSigner[]
  nowMs = 0
  #timers: { at: number; fire: () => void }[] = []

  constructor(readonly history: History) {
    this.signers = Array.from({ length: history.genesis.n + 1 }, () => new MockSigner())
  }

  /** Lets time pass until the work is done. */
  async run<T>(work: Promise<T>): Promise<T> {
    let isDone = false
    const end = () => {
      isDone = true
    }
    work.then(end, end)
    for (await nextTurn(); !isDone; await nextTurn()) {
      this.nowMs = present(this.#timers.sort((a, b) => a.at - b.at)[0], 'a timer').at
      const due = this.#timers.filter(({ at }) => at <= this.nowMs)
      this.#timers = this.#timers.slice(due.length)
      for (const { fire } of due) fire()
    }
    return work
  }

  get client(): Client {
    type Options = { from: number; timeoutMs: number }
    const respond = async (route: Route, { from, timeoutMs }: Options, body: (own: MockSigner) => unknown) => {
      const own = present(this.signers[from], 'a signer')
      const slowness = own.slowness[route] ?? 0
      const at = this.nowMs + Math.max(PROMPT_MS, Math.min(1, slowness) * (timeoutMs + GRACE_MS))
      await new Promise<void>((fire) => this.#timers.push({ at, fire }))
      if (slowness > 1 || !this.history.numbers.includes(from)) throw new MusigError('UNREACHABLE', 'no response')
      if (own.errors[route]) throw own.errors[route]
      return body(own)
    }
    return {
      briefStatus: (options: Options) => respond('status', options, (own) => this.#statusOf(options.from, own)),
      conduct: (options: Options) => respond('conduct', options, (own) => this.#conductOf(own)),
      evidence: (file: string, options: Options) => respond('evidence', options, (own) => own.documents.get(file)),
      reconfigurations: (after: number, until: number, options: Options) =>
        respond('chain', options, (own) => ({ reconfigurations: own.chain ?? this.history.chain(after, until) })),
    } as unknown as Client
  }

  #indexed<T extends { signer: number }>(entries: readonly T[]): T[] {
    return entries.map((entry) => ({ ...entry, signer: this.history.numbers.indexOf(entry.signer) }))
  }

  #statusOf(number: number, own: MockSigner): object {
    const { evidence, diskWaitMs, skewMs, epoch = this.history.manifest.epoch } = own
    return {
      ...{ publicKey: this.history.keyOf(number), health: 'ready', epoch, connected: [], evidence, diskWaitMs },
      suspicion: this.#indexed(own.suspicion),
      clock: { timeMs: 0, confirmed: true, skewMs },
    }
  }

  #conductOf({ absent, readyForMs, missing }: MockSigner): object {
    const { epoch, signers } = this.history.manifest
    const roots = signers.map((_, signer) => ({ signer, ageMs: 100 }))
    const held = { proposal: [], certificate: [] }
    return {
      ...{ votes: { given: 0, missed: 0 }, latencyMs: { vote: null, commit: null, execute: null }, decisions: 32 },
      signers: this.#indexed(absent.map((signer) => ({ signer, counted: 0, missingInARow: 32 }))),
      duties: { epoch, readyForMs, batches: 32, roots, held, missing: this.#indexed(missing) },
    }
  }
}
