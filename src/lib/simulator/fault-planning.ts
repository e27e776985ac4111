/**
 * Plans the faults of a run from its seed: crashes at critical points, cut and slow links,
 * partitions, pauses, clock jumps and state loss. `fault-injector.ts` injects the planned faults.
 */
import type { SeededRandom } from '../base/prng.js'
import { boundsOf, parseTolerance } from '../protocol/model/manifest.js'
import { hostName } from './queries-on-simulation-history.js'
import { countNewSigners, type Scenario } from './scenario.js'

/** A fault that the simulator injects into a run. */
export type Fault =
  /** A peer joins and follows all signers. Peers are numbered from n on. */
  | { type: 'join'; signer: number; atMs: number }
  /**
   * A signer crashes at its `atRelease`-th durable record or sent message, or at `atMs` if that
   * comes first (with infinity, only at `atRelease`). It restarts after `backAfterMs`, or never. A
   * message at the crash point is not sent. A record at the crash point is durable, unless
   * `losesRecord` is set.
   */
  | {
      type: 'crash'
      signer: number
      atRelease: number | null
      atMs: number
      backAfterMs: number | null
      losesRecord?: boolean
    }
  /**
   * A signer goes down and loses its records, except for the oldest fraction `kept`. Its operator
   * accepts the loss at the restart, or with a second restart after `acceptedAfterMs`. With
   * `acceptsRisk`, the operator also lets it resume within the epoch.
   */
  | {
      type: 'loss'
      signer: number
      atMs: number
      backAfterMs: number
      kept: number
      acceptedAfterMs: number
      acceptsRisk?: boolean
    }
  /**
   * A link is cut, and both ends notice. If `silent` is set, the link instead drops all messages in
   * one direction, and neither end notices.
   */
  | { type: 'cut'; a: number; b: number; atMs: number; untilMs: number; silent: boolean }
  /**
   * The listed links are cut. If `silent` is set, they drop messages only in the given direction,
   * and neither end notices.
   */
  | {
      type: 'partition'
      shape: string
      links: [from: number, to: number][]
      atMs: number
      untilMs: number
      silent: boolean
    }
  /** A signer's process is suspended until `untilMs`. */
  | { type: 'pause'; signer: number; atMs: number; untilMs: number }
  /** The clock of a signer jumps, backwards if `byMs` is negative. */
  | { type: 'jump'; signer: number; atMs: number; byMs: number }
  | { type: 'slow'; a: number; b: number; atMs: number; untilMs: number; extraMs: number }

/** Faults may start up to this many milliseconds after the last submission. */
const TAIL_MS = 400
/** The largest jump of a signer's clock, in milliseconds. */
const MAX_CLOCK_JUMP_MS = 30_000

/**
 * Plans the faults of a run. `roots` lists the signers that receive transactions; half of the
 * faults that hit a signer are aimed at them.
 */
export function planFaults(scenario: Scenario, roots: readonly number[], random: SeededRandom): Fault[] {
  const { n, crashes, restarts, cuts, slow, partitions, pauses, pauseMs, jumps, windowMs } = scenario
  const randomTime = () => random.fraction() * (windowMs + TAIL_MS)
  const victims: number[] = []
  while (victims.length < crashes + restarts) {
    const victim = roots.length > 0 && random.upTo(1) === 0 ? random.pick(roots) : random.upTo(n - 1)
    if (!victims.includes(victim)) victims.push(victim)
  }
  // In one run out of three, all chosen signers crash at the same time.
  const together = random.upTo(2) === 0 ? randomTime() : null
  const faults = victims.map((signer, i): Fault => {
    const counted = together === null && random.upTo(1) === 0
    const backAfterMs = i < crashes ? null : 20 + random.fraction() ** 3 * 8000
    return {
      type: 'crash',
      signer,
      atRelease: counted ? 1 + random.upTo(30) : null,
      atMs: counted ? windowMs + 2 * TAIL_MS : (together ?? randomTime()),
      backAfterMs,
    }
  })
  const link = () => {
    const a = random.upTo(n - 1)
    return { a, b: (a + 1 + random.upTo(n - 2)) % n, atMs: randomTime() }
  }
  for (let i = 0; i < cuts; i++) {
    const { a, b, atMs } = link()
    faults.push({
      type: 'cut',
      a,
      b,
      atMs,
      untilMs: atMs + 100 + random.fraction() * 5000,
      silent: random.upTo(1) === 0,
    })
  }
  for (let i = 0; i < slow; i++) {
    const { a, b, atMs } = link()
    faults.push({
      type: 'slow',
      a,
      b,
      atMs,
      untilMs: atMs + 100 + random.fraction() * 5000,
      extraMs: random.fraction() * 1000,
    })
  }
  for (let i = 0; i < partitions; i++) {
    const atMs = randomTime()
    const { shape, links, silent } = planPartition(n, roots, random)
    faults.push({ type: 'partition', shape, links, atMs, untilMs: atMs + 200 + random.fraction() * 6000, silent })
  }
  const randomSigner = () => (roots.length > 0 && random.upTo(1) === 0 ? random.pick(roots) : random.upTo(n - 1))
  for (let i = 0; i < pauses; i++) {
    const atMs = randomTime()
    faults.push({ type: 'pause', signer: randomSigner(), atMs, untilMs: atMs + random.fraction() * pauseMs })
  }
  for (let i = 0; i < jumps; i++) {
    const byMs = Math.round((random.fraction() - 0.5) * 2 * random.pick([100, 1000, MAX_CLOCK_JUMP_MS]))
    faults.push({ type: 'jump', signer: randomSigner(), atMs: randomTime(), byMs })
  }
  return faults
}

/**
 * Plans state loss, only for signers that do not crash permanently. Without `alwaysRisks`,
 * operators accept the risk of a fork only if the other signers may be too few to end an epoch, and
 * none of them is Byzantine.
 */
export function planLosses(
  scenario: Scenario,
  faults: readonly Fault[],
  random: SeededRandom,
  alwaysRisks = false,
): Fault[] {
  const { n, losses, windowMs, evicts, liars, tolerance } = scenario
  const { crashBound } = boundsOf(Math.max(1, n - evicts), parseTolerance(tolerance))
  const acceptsRisk = alwaysRisks || (liars === 0 && losses > crashBound)
  const gone = new Set(
    faults.flatMap((fault) => (fault.type === 'crash' && fault.backAfterMs === null ? [fault.signer] : [])),
  )
  const victims = Array.from({ length: n }, (_, i) => i).filter((signer) => !gone.has(signer))
  while (victims.length > losses) victims.splice(random.upTo(victims.length - 1), 1)
  // In one run out of three, all chosen signers lose their records at the same time.
  const together = random.upTo(2) === 0 ? random.fraction() * (windowMs + TAIL_MS) : undefined
  return victims.map((signer) => ({
    type: 'loss',
    signer,
    atMs: together ?? random.fraction() * (windowMs + TAIL_MS),
    backAfterMs: 20 + random.fraction() ** 3 * 8000,
    kept: random.upTo(2) === 0 ? random.fraction() : 0,
    acceptedAfterMs: random.upTo(2) === 0 ? random.fraction() ** 2 * 8000 : 0,
    acceptsRisk,
  }))
}

/**
 * Plans the life of each peer: it joins at a random time, may crash and restart, and may
 * temporarily lose its link to a signer.
 */
export function planPeers(scenario: Scenario, random: SeededRandom): Fault[] {
  const { n, peers, windowMs } = scenario
  const randomTime = () => random.fraction() * (windowMs + TAIL_MS)
  return Array.from({ length: peers }, (_, i): Fault[] => {
    const signer = n + countNewSigners(scenario) + i
    const joins = { type: 'join' as const, signer, atMs: random.fraction() ** 2 * 6000 }
    const later = () => joins.atMs + 1 + randomTime()
    const faults: Fault[] = [joins]
    if (random.upTo(2) > 0) {
      const atRelease = random.upTo(1) === 0 ? 1 + random.upTo(20) : null
      const atMs = later() + (atRelease === null ? 0 : 1000)
      faults.push({ type: 'crash', signer, atRelease, atMs, backAfterMs: 20 + random.fraction() ** 3 * 8000 })
    }
    if (random.upTo(2) === 0) {
      const atMs = later()
      faults.push({
        type: 'cut',
        a: signer,
        b: random.upTo(n - 1),
        atMs,
        untilMs: atMs + 100 + random.fraction() * 5000,
        silent: random.upTo(1) === 0,
      })
    }
    return faults
  }).flat()
}

/** Chooses a partition's shape and returns the links that the partition cuts. */
function planPartition(
  n: number,
  roots: readonly number[],
  random: SeededRandom,
): { shape: string; links: [number, number][]; silent: boolean } {
  const all = Array.from({ length: n }, (_, i) => i)
  const shuffled = [...all].sort(() => random.upTo(1) - 0.5)
  const positions = new Map(shuffled.map((signer, i) => [signer, i] as const))
  const of = (signer: number) => positions.get(signer) ?? 0
  const alone = roots.length > 0 ? random.pick(roots) : random.upTo(n - 1)
  const half = Math.ceil(n / 2)
  const shape = random.pick(['halves', 'one alone', 'ring', 'bridge', 'one way'])
  const isCut = (a: number, b: number): boolean => {
    switch (shape) {
      case 'halves':
      case 'one way':
        return of(a) < half !== of(b) < half
      case 'one alone':
        return a === alone || b === alone
      case 'ring':
        return ![1, n - 1].includes(Math.abs(of(a) - of(b)))
      default:
        return of(a) !== 0 && of(b) !== 0 && of(a) < half !== of(b) < half
    }
  }
  const links = all.flatMap((a) =>
    all.filter((b) => a < b && isCut(a, b)).map((b): [number, number] => (of(a) < of(b) ? [a, b] : [b, a])),
  )
  return { shape, links, silent: shape === 'one way' }
}

/** Returns the time at which the last planned fault ends and links stop losing messages. */
export function faultsEndMs(scenario: Scenario, faults: readonly Fault[]): number {
  const ends = faults.map((fault) => {
    if ('untilMs' in fault) return fault.untilMs
    // When a clock is set back, the signer's timers fire that much later.
    if (fault.type === 'jump') return fault.atMs + Math.max(0, -fault.byMs)
    if (fault.type === 'loss') return fault.atMs + fault.backAfterMs + fault.acceptedAfterMs
    return fault.atMs + (fault.type === 'crash' ? (fault.backAfterMs ?? 0) : 0)
  })
  const known = ends.filter((end) => end < Number.POSITIVE_INFINITY)
  const lossy = scenario.loss > 0 || scenario.duplicate > 0 || scenario.reorder
  return Math.max(scenario.windowMs, lossy ? scenario.windowMs + 10_000 : 0, ...known)
}

/**
 * Describes a fault. The text is part of traces, which `sim replay` compares line by line, so
 * rewording it makes stored traces differ.
 */
export function describeFault(fault: Fault, n: number): string {
  switch (fault.type) {
    case 'join':
      return `peer ${fault.signer} joins`
    case 'crash':
      return `${hostName(fault.signer, n)} crashes ${fault.backAfterMs === null ? 'for good' : `and comes back ${Math.round(fault.backAfterMs)} ms later`}`
    case 'loss':
      return `${fault.kept > 0 ? 'the latest' : 'all'} records of signer ${fault.signer} are lost`
    case 'cut':
      return fault.silent
        ? `nothing passes from ${fault.a} to ${fault.b}, unnoticed`
        : `the link between ${fault.a} and ${fault.b} is cut`
    case 'partition':
      return `the network falls apart (${fault.shape})`
    case 'pause':
      return `signer ${fault.signer} is stopped for ${Math.round(fault.untilMs - fault.atMs)} ms`
    case 'jump':
      return `the clock of signer ${fault.signer} jumps by ${fault.byMs} ms`
    case 'slow':
      return `the link between ${fault.a} and ${fault.b} takes ${Math.round(fault.extraMs)} ms more`
  }
}
