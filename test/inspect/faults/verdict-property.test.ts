/**
 * The verdict on random clusters. Up to f signers respond with anything, and accidents of any age lie
 * in the past. No honest signer is named, no current fault that enough honest signers see is hidden,
 * and no tick covers a signer that was not examined.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fake, fakeEd25519 } from '../../../src/lib/base/bls/fake-signatures.js'
import { toHex } from '../../../src/lib/base/bytes.js'
import { toJson } from '../../../src/lib/base/codec.js'
import { MusigError, present } from '../../../src/lib/base/errors.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import type { Client } from '../../../src/lib/client/client.js'
import { Unauthorized } from '../../../src/lib/client/connections/http-call.js'
import { clusterFindings, faultsVerdict } from '../../../src/lib/inspect/batch/verdict.js'
import { FaultCollector } from '../../../src/lib/inspect/faults/fault-collector.js'
import type { EvidenceSummary, Suspicion } from '../../../src/lib/protocol/contract/status.js'
import type { MissingMessage } from '../../../src/lib/protocol/diagnostics/omission-report.js'
import { evidenceCodec } from '../../../src/lib/protocol/model/evidence.js'
import { KIND_OF_SUSPICION, type SuspicionCode } from '../../../src/lib/protocol/model/suspicion.js'
import { makeBatch } from '../../../src/lib/protocol/model/transaction.js'
import { getSigners } from '../../../src/lib/simulator/signer-keys.js'
import { FaultReportCollector } from '../../../src/lib/tools/cluster/status/fault-reports.js'
import { freshSeed } from '../../fresh-seed.js'
import { isLongRun } from '../../long-run.js'

const RUNS = isLongRun ? 5000 : 400
const [SECOND, MINUTE, HOUR, DAY] = [1000, 60_000, 3_600_000, 86_400_000]
const CRYPTO = { bls: fake, ed25519: fakeEd25519 }
const CLUSTERS = [4, 4, 7, 10].map((n) =>
  getSigners(CRYPTO, { n, tolerance: '1/3', fanout: 2, regions: [], timing: {}, deltaMs: 0, spare: 0 }),
)
const FAULTS = ['none', 'late', 'recurring', 'invalid', 'omits', 'proof', 'lost proof'] as const
const CODES = Object.keys(KIND_OF_SUSPICION) as SuspicionCode[]
/** The sentences of the observations that honest signers make here. Release 0.10.0 reports only these. */
const REASONS: Partial<Record<SuspicionCode, string>> = {
  'late-vote': 'late in 1b',
  'invalid-vote-share': 'invalid vote share',
  'unknown-history': 'a vote that refers to history that its signer did not supply',
  'stalled-batches': 'many of its batches stay undecided during a stall',
}
const ERRORS = [
  () => new MusigError('UNREACHABLE', 'no response'),
  () => new MusigError('BAD_INPUT', 'invented'),
  () => new MusigError('NOT_FOUND', 'invented'),
  () => new MusigError('INTERNAL', 'invented'),
  () => new Unauthorized('host', 'unknown token'),
]

/** What one signer responds. */
class MockSigner {
  suspicion: Suspicion[] = []
  missing: MissingMessage[] = []
  evidence: EvidenceSummary[] = []
  absent: number[] = []
  skewMs: number[] = []
  readyForMs = 90 * DAY
  diskWaitMs = 0
  document: unknown
  readonly errors: { status?: Error; conduct?: Error; evidence?: Error } = {}

  constructor(readonly isOldRelease: boolean) {}

  suspect(signer: number, code: SuspicionCode, ageMs: number, episodes = 1): void {
    const last = new Date(Date.now() - ageMs).toISOString()
    const [kind, reason] = [KIND_OF_SUSPICION[code], REASONS[code] ?? code]
    const report = { signer, kind, reason, count: 1, since: last, last, batchIds: [] }
    this.suspicion.push(this.isOldRelease ? report : { ...report, code, ageMs: Math.max(0, ageMs), episodes })
  }

  miss(signer: number, ageMs: number, hasResumed: boolean): void {
    const batchId = this.missing.length.toString(16).padStart(64, '0')
    const missing = { signer, duty: 'answer', batchId, ageMs, isCertain: true } as const
    this.missing.push(this.isOldRelease ? missing : { ...missing, hasResumed })
  }
}

class World {
  readonly random: SeededRandom
  readonly cluster: (typeof CLUSTERS)[number]
  readonly all: number[]
  readonly byzantine: number[]
  readonly honest: number[]
  readonly signers: MockSigner[]
  /** What the first Byzantine signer does now. */
  readonly fault: (typeof FAULTS)[number]

  constructor(seed: number) {
    const random = new SeededRandom(seed)
    this.random = random
    this.cluster = random.pick(CLUSTERS)
    const { n, syncByzantineBound: f } = this.cluster.manifest
    this.all = [...Array(n).keys()]
    this.byzantine = this.#some(this.all, random.pick([0, random.upTo(f), f, f]))
    this.honest = this.all.filter((signer) => !this.byzantine.includes(signer))
    this.fault = this.byzantine.length === 0 ? 'none' : random.pick(FAULTS)
    // Release 0.10.0 counts no episodes.
    this.signers = this.all.map(() => new MockSigner(this.fault !== 'recurring' && this.#chance(0.2)))
    // Two accidents in the last hour are not yet a recurring fault.
    for (let i = random.upTo(2); i > 0; i--) this.#addAccident(random.upTo(random.pick([SECOND, HOUR / 2])))
    for (let i = random.upTo(4); i > 0; i--) this.#addAccident(2 * HOUR + random.upTo(40 * DAY))
    // A distant signer is in no certificate.
    const distant = this.#some(this.honest, random.upTo(1))
    for (const signer of this.signers) signer.absent = distant
    this.#addFault(this.#some(this.honest, f + 1 + random.upTo(this.honest.length - f - 1)))
    for (const liar of this.byzantine) this.#lie(this.#signer(liar))
  }

  get client(): Client {
    const respond = (route: keyof MockSigner['errors'], from: number, body: (own: MockSigner) => unknown) => {
      const own = this.#signer(from)
      return own.errors[route] ? Promise.reject(own.errors[route]) : Promise.resolve(body(own))
    }
    return {
      briefStatus: ({ from }: { from: number }) => respond('status', from, (own) => this.#statusOf(from, own)),
      conduct: ({ from }: { from: number }) => respond('conduct', from, (own) => this.#conductOf(own)),
      evidence: (_: string, { from }: { from: number }) => respond('evidence', from, (own) => own.document),
    } as unknown as Client
  }

  #statusOf(index: number, { suspicion, evidence, diskWaitMs, skewMs }: MockSigner): object {
    const publicKey = toHex(present(this.cluster.manifest.signers[index], 'a signer').publicKey)
    const clock = { timeMs: 0, confirmed: true, skewMs }
    return { publicKey, health: 'ready', epoch: 0, connected: [], suspicion, evidence, diskWaitMs, clock }
  }

  #conductOf({ absent, readyForMs, missing }: MockSigner): object {
    const roots = this.all.map((signer) => ({ signer, ageMs: 100 }))
    return {
      ...{ votes: { given: 0, missed: 0 }, latencyMs: { vote: null, commit: null, execute: null }, decisions: 32 },
      signers: absent.map((signer) => ({ signer, counted: 0, missingInARow: 32 })),
      duties: { epoch: 0, readyForMs, batches: 32, roots, held: { proposal: [], certificate: [] }, missing },
    }
  }

  /** Any signers were paused or cut off, until `extraMs` before the time that the manual states. */
  #addAccident(extraMs: number): void {
    const [briefMs, usualMs] = [MINUTE + SECOND + extraMs, 10 * MINUTE + SECOND + extraMs]
    for (const signer of this.#some(this.all, 1 + this.random.upTo(this.all.length - 1))) {
      for (const witness of this.signers.filter((_, index) => index !== signer && this.#chance(0.8))) {
        const hasResumed = !witness.isOldRelease && this.#chance(0.5)
        // Two liars, or a new fault, keep a missing message current for the usual time.
        const isBrief = hasResumed && this.byzantine.length < 2 && this.fault !== 'omits'
        // A signer that is late within 15 s of most others is excused, so that would be no current fault.
        witness.suspect(signer, 'late-vote', briefMs + (this.fault === 'late' ? 5 * SECOND : 0))
        witness.miss(signer, isBrief ? briefMs : usualMs, hasResumed)
        witness.suspect(signer, this.random.pick(['unknown-history', 'stalled-batches']), usualMs)
      }
    }
  }

  #addFault(witnesses: readonly number[]): void {
    const [culprit = 0] = this.byzantine
    for (const witness of witnesses.map((index) => this.#signer(index))) {
      const ageMs = SECOND + this.random.upTo(50 * SECOND)
      if (this.fault === 'late') witness.suspect(culprit, 'late-vote', ageMs)
      if (this.fault === 'recurring') witness.suspect(culprit, 'invalid-vote-share', 50 * MINUTE + ageMs, 3)
      if (this.fault === 'invalid') witness.suspect(culprit, 'invalid-vote-share', ageMs)
      if (this.fault === 'omits') witness.miss(culprit, ageMs, false)
      if (this.fault === 'proof' || this.fault === 'lost proof') this.#giveProof(witness, Date.now() - ageMs)
      if (this.fault === 'lost proof') witness.errors.evidence = this.random.pick(ERRORS)()
    }
  }

  /** Lets a signer hold a proof that the first Byzantine signer gave two batches one sequence number. */
  #giveProof(holder: MockSigner, time: number): void {
    const [initiator = 0] = this.byzantine
    const [{ clusterId }, { link }] = [this.cluster.manifest, present(this.cluster.keys[initiator], 'keys')]
    const batches = ['a', 'b'].map((key) => {
      const unsigned = { client: null, expiry: null, signature: null }
      const transactions = [{ deps: [key], payload: new Uint8Array(), nonce: Uint8Array.of(1), ...unsigned }]
      return makeBatch(fakeEd25519, clusterId, link, { epoch: 0, initiator, sequence: 0, time: 1, transactions })
    })
    const [first, second] = batches.sort((a, b) => (a.id < b.id ? -1 : 1))
    assert.ok(first && second)
    const evidence = toJson(evidenceCodec(clusterId), { type: 'double-batch', first, second })
    const [batchIds, since] = [[first.id, second.id], new Date(time).toISOString()]
    holder.evidence.push({ kind: 'double-batch', signers: [initiator], batchIds, file: 'proof.json', since })
    holder.document = { schema: 1, clusterId, evidence }
  }

  #lie(liar: MockSigner): void {
    const { random, all } = this
    const anyAge = () => random.pick([0, SECOND, 5 * MINUTE, 400 * DAY])
    const victims = () => (this.#chance(0.4) ? this.#some(all, random.pick([1, all.length])) : [])
    for (const victim of victims()) liar.suspect(victim, 'late-vote', anyAge(), random.upTo(9))
    for (const victim of victims()) liar.suspect(victim, random.pick(CODES), random.pick([anyAge(), -DAY]))
    for (const victim of victims()) liar.miss(victim, anyAge(), this.#chance(0.5))
    if (this.#chance(0.3)) liar.absent = all
    if (this.#chance(0.3)) liar.skewMs = all.map(() => HOUR)
    if (this.#chance(0.2)) liar.readyForMs = random.pick([0, 600, DAY])
    if (this.#chance(0.1)) liar.diskWaitMs = DAY
    if (this.fault === 'proof' && this.#chance(0.6)) this.#giveProof(liar, Date.now() - anyAge())
    for (const victim of victims()) {
      const since = new Date().toISOString()
      liar.evidence.push({ kind: 'double-vote', signers: [victim], batchIds: [], file: `${victim}.json`, since })
      liar.document ??= 'nonsense'
    }
    for (const route of ['status', 'conduct', 'evidence'] as const)
      if (this.#chance(0.15)) liar.errors[route] = random.pick(ERRORS)()
  }

  #signer(index: number): MockSigner {
    return present(this.signers[index], 'a signer')
  }

  #chance(probability: number): boolean {
    return this.random.fraction() < probability
  }

  #some(signers: readonly number[], count: number): number[] {
    const left = [...signers]
    return Array.from({ length: count }, () => left.splice(this.random.upTo(left.length - 1), 1)).flat()
  }
}

/** Returns the properties that the verdict on a world violates. */
async function violationsIn({ client, cluster, all, honest, byzantine, signers, fault }: World): Promise<string[]> {
  const collector = (distrusted: number[]) =>
    new FaultCollector(
      CRYPTO,
      { manifest: cluster.manifest, distrusted },
      new FaultReportCollector(client, all.length, 0),
    )
  const faults = await collector([]).collect()
  const recent = fault === 'proof' ? await collector([]).collect(Date.now() - 5 * MINUTE) : undefined
  const { withholding = [] } = faults.withholding ? await collector(byzantine).collect() : faults
  const { findings = [], disputes = [], unresponsive = [], unexamined = [] } = clusterFindings(faults)
  const named = [...findings.map(({ signer }) => signer), ...unresponsive]
  const hasTick = faultsVerdict(faults).some(({ tone }) => tone === 'good')
  const [culprit = -1] = byzantine
  const own = signers[culprit]
  // Nobody can check a signer's claim that it was not ready, nor what a missing report would excuse.
  const hasExcuse = fault === 'omits' && own && (own.readyForMs < MINUTE || own.errors.status || own.errors.conduct)
  const isShown = named.includes(culprit) || (hasExcuse && unexamined.includes(culprit))
  const properties = {
    'an honest signer is named': named.some((signer) => honest.includes(signer)),
    'an honest signer accuses another': disputes.some(
      ({ signer, by }) => honest.includes(signer) && by.some((one) => honest.includes(one)),
    ),
    'leaving signers put an honest one in doubt': withholding.some((signer) => honest.includes(signer)),
    'a current fault is hidden': fault !== 'none' && fault !== 'lost proof' && !isShown,
    'a new proof is hidden from --since': recent?.evidence.length === 0,
    'a tick covers a fault': hasTick && fault !== 'none',
    'a tick covers an unexamined signer': hasTick && signers.some(({ errors }) => errors.status || errors.conduct),
    'an honest cluster has no tick': !hasTick && byzantine.length === 0,
  }
  return Object.entries(properties).flatMap(([name, isViolated]) => (isViolated ? name : []))
}

test('the verdict names no honest signer, hides no current fault, and ticks only what was examined', async () => {
  const first = freshSeed(2 ** 31)
  for (let seed = first; seed < first + RUNS; seed++) {
    const world = new World(seed)
    assert.equal(await violationsIn(world), [], `seed ${seed}, with the fault “${world.fault}”`)
  }
})

test.run()
