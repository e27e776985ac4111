/**
 * The verdict on random clusters. Up to f signers respond with anything, at any speed. They also choose
 * their voters, start epochs, and list the honest messages of others as evidence. Accidents of any age
 * lie in the past, and the observer's folder may be outdated. No honest signer is named, no current fault
 * that enough honest signers see is hidden, and no tick covers a signer that was not examined.
 */
// runs in CI
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError, present } from '../../../src/lib/base/errors.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { Unauthorized } from '../../../src/lib/client/connections/http-call.js'
import { clusterFindings, faultsVerdict } from '../../../src/lib/inspect/batch/verdict.js'
import { FaultCollector } from '../../../src/lib/inspect/faults/fault-collector.js'
import { judgeEvidence, judgeWithFolder } from '../../../src/lib/inspect/verification/verify-evidence.js'
import { KIND_OF_SUSPICION, type SuspicionCode } from '../../../src/lib/protocol/model/suspicion.js'
import { FaultReportCollector, RETRY_MS } from '../../../src/lib/tools/cluster/status/fault-reports.js'
import { freshSeed } from '../../fresh-seed.js'
import { isLongRun } from '../../long-run.js'
import { CRYPTO, type History, historyOf, type Listed } from './epoch-histories.js'
import { MockCluster, type MockSigner, ROUTES } from './mock-signers.js'

const RUNS = isLongRun ? 10_000 : 200
const [SECOND, MINUTE, HOUR, DAY] = [1000, 60_000, 3_600_000, 86_400_000]
/** This much virtual time leaves the command three of its 15 s to start and to compute. */
const MAX_WAIT_MS = 12 * SECOND
const FAULTS = ['none', 'late', 'recurring', 'invalid', 'omits', 'proof', 'false order', 'lost proof'] as const
const CODES = Object.keys(KIND_OF_SUSPICION) as SuspicionCode[]
const ERRORS = [
  () => new MusigError('UNREACHABLE', 'no response'),
  () => new MusigError('BAD_INPUT', 'invented'),
  () => new MusigError('NOT_FOUND', 'invented'),
  () => new MusigError('INTERNAL', 'invented'),
  () => new Unauthorized('host', 'unknown token'),
]

class World {
  readonly random: SeededRandom
  readonly history: History
  readonly folder: ReturnType<History['folder']>
  readonly cluster: MockCluster
  /** The numbers of the current signers. */
  readonly all: number[]
  readonly byzantine: number[]
  readonly honest: number[]
  /** What the first Byzantine signer does now. */
  readonly fault: (typeof FAULTS)[number]
  /** The honest messages that liars pass off as evidence. */
  readonly framings: object[] = []

  constructor(seed: number) {
    const random = new SeededRandom(seed)
    this.random = random
    const n = random.pick([4, 4, 7, 10])
    const change = random.pick(['none', 'none', 'admit', 'replace', n > 4 ? 'evict' : 'replace'] as const)
    this.history = historyOf({ n, change, retentionSeconds: random.pick([0, 60]), renewals: random.upTo(2) })
    this.folder = this.history.folder(this.#chance(0.5))
    this.cluster = new MockCluster(this.history)
    const f = this.history.manifest.syncByzantineBound
    this.all = this.history.numbers
    this.byzantine = this.#some(this.all, random.pick([0, random.upTo(f), f, f]))
    this.honest = this.all.filter((signer) => !this.byzantine.includes(signer))
    this.fault = this.byzantine.length === 0 ? 'none' : random.pick(FAULTS)
    // Two accidents in the last hour are not yet a recurring fault.
    for (let i = random.upTo(2); i > 0; i--) this.#addAccident(random.upTo(random.pick([SECOND, HOUR / 2])))
    for (let i = random.upTo(4); i > 0; i--) this.#addAccident(2 * HOUR + random.upTo(40 * DAY))
    // A distant signer is in no certificate, and neither is one that a liar leaves out of all its batches.
    const absent = this.#some(this.honest, random.upTo(this.byzantine.length > 0 ? f : 1))
    for (const signer of this.cluster.signers) signer.absent = absent
    const asked = this.honest.filter((signer) => this.isInFolder(signer))
    this.#addFault(this.#some(asked, f + 1 + random.upTo(asked.length - f - 1)))
    for (const liar of this.byzantine) this.#lie(this.signer(liar))
  }

  isInFolder(signer: number): boolean {
    return signer < this.folder.numbers.size
  }

  signer(number: number): MockSigner {
    return present(this.cluster.signers[number], 'a signer')
  }

  /** Any signers were paused or cut off, until `extraMs` before the time that the manual states. */
  #addAccident(extraMs: number): void {
    const [briefMs, usualMs] = [MINUTE + SECOND + extraMs, 10 * MINUTE + SECOND + extraMs]
    for (const signer of this.#some(this.all, 1 + this.random.upTo(this.all.length - 1))) {
      for (const number of this.all.filter((other) => other !== signer && this.#chance(0.8))) {
        const [witness, hasResumed] = [this.signer(number), this.#chance(0.5)]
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
    for (const witness of witnesses.map((number) => this.signer(number))) {
      const ageMs = SECOND + this.random.upTo(50 * SECOND)
      if (this.fault === 'late') witness.suspect(culprit, 'late-vote', ageMs)
      if (this.fault === 'recurring') witness.suspect(culprit, 'invalid-vote-share', 50 * MINUTE + ageMs, 3)
      if (this.fault === 'invalid') witness.suspect(culprit, 'invalid-vote-share', ageMs)
      if (this.fault === 'omits') witness.miss(culprit, ageMs, false)
      if (this.proof) witness.list(this.proof, ageMs)
      if (this.fault === 'lost proof') witness.errors.evidence = this.random.pick(ERRORS)()
    }
  }

  /** The proof against the first Byzantine signer, if its fault leaves one. */
  get proof(): Listed | undefined {
    const [culprit = 0] = this.byzantine
    if (this.fault === 'false order') return this.history.deedOf(culprit, 'order with one vote')
    return this.fault === 'proof' || this.fault === 'lost proof'
      ? this.history.deedOf(culprit, 'double batch')
      : undefined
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
    if (this.#chance(0.1)) liar.epoch = random.upTo(this.history.manifest.epoch + 1)
    if (this.#chance(0.4)) liar.chain = []
    if (this.proof && this.fault !== 'lost proof' && this.#chance(0.6)) liar.list(this.proof, anyAge())
    for (const victim of victims().filter((one) => this.honest.includes(one))) {
      const { claim, document } = this.history.deedOf(victim, random.pick(['correct order', 'two batches'] as const))
      const framing = { ...document, ...(liar.chain && { reconfigurations: liar.chain }) }
      liar.list({ claim, document: framing }, 0)
      this.framings.push(framing)
    }
    for (let i = random.pick([0, 0, 0, 1, 3, 100]); i > 0; i--) {
      const batchIds = [i.toString(16).padStart(64, '0')]
      liar.list({ claim: { kind: 'double-vote', signers: [random.upTo(3)], batchIds }, document: {} }, 0)
    }
    for (const route of ROUTES) {
      if (this.#chance(0.15)) liar.errors[route] = random.pick(ERRORS)()
      if (this.#chance(0.25)) liar.slowness[route] = random.pick([0.2, 0.99, 2])
    }
  }

  #chance(probability: number): boolean {
    return this.random.fraction() < probability
  }

  #some(signers: readonly number[], count: number): number[] {
    const left = [...signers]
    return Array.from({ length: count }, () => left.splice(this.random.upTo(left.length - 1), 1)).flat()
  }
}

/** Does what `musig inspect faults --export` does. Returns also whether each exported proof verifies offline. */
async function inspect({ cluster, folder, history }: World, since?: number) {
  const nodes = new FaultReportCollector(cluster.client, folder.numbers.size, 0, RETRY_MS)
  const collector = new FaultCollector(CRYPTO, folder, Object.assign(nodes, { now: () => cluster.nowMs }))
  const startedAt = cluster.nowMs
  const faults = await cluster.run(collector.collect(since))
  const verifies = async ({ file }: { file: string }) => {
    const manifest = collector.manifestNeededBy(file) ?? history.genesis
    return judgeEvidence(CRYPTO, [manifest], await collector.exportable(file), file).verdict.valid
  }
  const exported = await cluster.run(Promise.all(faults.evidence.map(verifies)))
  return { faults, exported, waitedMs: cluster.nowMs - startedAt }
}

/** Returns the properties that the verdict on a world violates. */
async function violationsIn(world: World): Promise<string[]> {
  const { all, byzantine, fault, folder, proof, framings } = world
  const isHonest = (signer: number) => !byzantine.includes(signer)
  const { faults, exported, waitedMs } = await inspect(world)
  const hasProof = fault === 'proof' || fault === 'false order'
  const recent = hasProof ? await inspect(world, Date.now() - 5 * MINUTE) : undefined
  const { findings = [], disputes = [], unresponsive = [], unexamined = [] } = clusterFindings(faults)
  const named = [...findings.map(({ signer }) => signer), ...unresponsive]
  const hasTick = faultsVerdict(faults).some(({ tone }) => tone === 'good')
  const lacksReport = (signer: number) => {
    const { errors, slowness } = world.signer(signer)
    const isLost = (route: 'status' | 'conduct') => errors[route] !== undefined || (slowness[route] ?? 0) > 1
    return !world.isInFolder(signer) || isLost('status') || isLost('conduct')
  }
  const [culprit = 0] = byzantine
  // Nobody can check a signer's claim that it was not ready, nor what a missing report would excuse.
  const hasExcuse = fault === 'omits' && (world.signer(culprit).readyForMs < MINUTE || lacksReport(culprit))
  const isShown = named.includes(culprit) || (hasExcuse && unexamined.includes(culprit))
  const offline = (document: object) =>
    judgeWithFolder(CRYPTO, [folder.manifest, ...(folder.earlier ?? [])], document, 'the file').verdict
  const onProof = proof && offline(proof.document)
  const properties = {
    'an honest signer is named': named.some(isHonest),
    'an honest signer accuses another': disputes.some(({ signer, by }) => isHonest(signer) && by.some(isHonest)),
    'an honest signer is in doubt': faults.withholding?.some(isHonest),
    'a current fault is hidden': fault !== 'none' && fault !== 'lost proof' && !isShown,
    'a proof is hidden': hasProof && !faults.evidence.some(({ signers }) => signers.includes(culprit)),
    'a new proof is hidden from --since': recent?.faults.evidence.length === 0,
    'a tick covers a fault': hasTick && fault !== 'none',
    'a tick covers an unexamined signer': hasTick && all.some(lacksReport),
    'an honest cluster has no tick': !hasTick && byzantine.length === 0 && !all.some(lacksReport),
    'the verdict is held up': waitedMs > MAX_WAIT_MS,
    'an exported proof does not verify': exported.includes(false),
    'an honest message is a valid proof offline': framings.some((framing) => offline(framing).valid),
    'a true proof is invalid offline': onProof && !onProof.valid && !onProof.isUnchecked,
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
