/**
 * Checks that the signers which can vote form a quorum before and after a
 * reconfiguration. A signer set without a quorum commits nothing, not even the reconfiguration that
 * would repair it.
 */
import { toHex } from '../../../base/bytes.js'
import { listOf } from '../../../base/normalize-user-input.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import { addedSignerOf, removedKeyOf, signerIndexOf } from '../../../protocol/model/reconfiguration.js'
import type { Doubt } from './find-doubtful-signers.js'
import type { Obstacle } from './probe-signers.js'
import { nextManifestOf, type ProposedStep } from './proposal-file.js'

/** The result of the check. */
export interface QuorumVerdict {
  /** Why the reconfiguration would stop the cluster, and who is missing. */
  problem?: string
  /** What the operator can do about the problem. */
  advice?: string
  /** Set if the reconfiguration is safe but commits pause until the new signer runs. */
  warning?: string
}

const REASONS: Readonly<Record<Obstacle, string>> = {
  unresponsive: 'not responding',
  'non-voting': 'responding but not voting',
  'no quorum': 'not connected to a quorum',
  behind: 'still catching up',
  compares: 'verifying the log after a restart',
  follows: 'not voting because records are lost',
  returns: 'recovering from state loss',
  'left behind': 'too far behind to catch up',
  begins: 'in state sync',
  evicted: 'evicted',
  joining: 'still catching up after admission',
}
const DOUBTS: Readonly<Record<Doubt, string>> = {
  withholding: 'suspected of withholding votes',
  faulty: 'provably faulty',
}
const RECOVERY_ADVICE =
  'A signer that has recovered stays suspected until it answers a proposal, so if the cluster is idle, submit a transaction through each signer.'
const NOT_STARTED = 'not started yet'

const TRANSIENT_OBSTACLES: readonly Obstacle[] = ['no quorum', 'behind', 'compares', 'returns', 'begins', 'joining']

/** Whether an obstacle usually ends without an operator, within seconds. */
function isTransient(obstacle: Obstacle): boolean {
  return TRANSIENT_OBSTACLES.includes(obstacle)
}

/**
 * Checks a step. `obstacles` describes the signers before it. A signer that the step admits
 * does not count, because it may never start. The `doubts` count only
 * after a step, because it does no harm to try one that the cluster cannot commit.
 */
export function checkQuorum(
  proposed: ProposedStep,
  obstacles: ReadonlyMap<string, Obstacle>,
  doubts: ReadonlyMap<string, Doubt> = new Map(),
): QuorumVerdict {
  const current = proposed.manifest
  const missingFrom = ({ signers }: Manifest, counted: readonly Doubt[] = []): Missing[] =>
    signers.flatMap(({ name, publicKey }) => {
      if (signerIndexOf(current, publicKey) < 0) return [{ name, reason: NOT_STARTED }]
      const obstacle = obstacles.get(toHex(publicKey))
      const doubt = doubts.get(toHex(publicKey))
      if (obstacle === undefined) return doubt && counted.includes(doubt) ? [{ name, reason: DOUBTS[doubt] }] : []
      // A signer of a later version may report a state that is unknown here.
      return [{ name, reason: Object.hasOwn(REASONS, obstacle) ? REASONS[obstacle] : REASONS['non-voting'] }]
    })

  const absent = missingFrom(current)
  if (absent.length > current.crashBound) {
    // Signers that merely lack a quorum are not the cause if the others explain the lack.
    const causes = absent.filter(({ reason }) => reason !== REASONS['no quorum'])
    const missing = causes.length > current.crashBound ? causes : absent
    return {
      problem: `the cluster cannot commit a reconfiguration now: ${shortfall(current, missing)}`,
      advice: 'Bring the missing signers back first.',
    }
  }
  const next = nextManifestOf(proposed)
  const missing = missingFrom(next, doubtsThatCount(proposed, doubts))
  if (missing.length <= next.crashBound) return {}
  // A signer set that needs all its signers for a quorum cannot grow any other way, for example
  // from three signers to four.
  if (missing.every(({ reason }) => reason === NOT_STARTED))
    return {
      warning: `all ${next.n} signers are needed for a quorum, so nothing is committed until ${listOf(missing.map(({ name }) => name))} runs`,
    }
  const mayHaveRecovered = missing.some(({ reason }) => reason === DOUBTS.withholding)
  return {
    problem: `the cluster would stop after ${stepName(proposed)}: ${shortfall(next, missing)}`,
    advice: `Bring the missing signers back, or evict them first.${mayHaveRecovered ? ` ${RECOVERY_ADVICE}` : ''}`,
  }
}

/**
 * A provably faulty signer that votes must not stand in the way of a repair. It counts as missing only
 * when an eviction of another signer would hand it the power to stop the cluster.
 */
function doubtsThatCount({ step }: ProposedStep, doubts: ReadonlyMap<string, Doubt>): Doubt[] {
  const [removed, added] = [removedKeyOf(step), addedSignerOf(step)]
  if (added) return ['withholding']
  if (!removed) return []
  return doubts.has(toHex(removed)) ? ['withholding'] : ['withholding', 'faulty']
}

/** Whether the check would pass once the signers that are starting or recovering can vote. */
export function mayPassSoon(
  proposed: ProposedStep,
  obstacles: ReadonlyMap<string, Obstacle>,
  doubts?: ReadonlyMap<string, Doubt>,
): boolean {
  const permanent = new Map([...obstacles].filter(([, obstacle]) => !isTransient(obstacle)))
  return checkQuorum(proposed, permanent, doubts).problem === undefined
}

/**
 * Checks that a signer which joins a pruning cluster can start: it needs a snapshot, which more
 * signers must confirm than may be Byzantine (protocol/peers.md, SNAP-18).
 */
export function checkSnapshotConfirmation(proposed: ProposedStep): QuorumVerdict {
  const added = addedSignerOf(proposed.step)
  const next = nextManifestOf(proposed)
  const needed = 1 + (next.deltaMs > 0 ? next.syncByzantineBound : next.asyncByzantineBound)
  if (!added || next.n - 1 >= needed) return {}
  return {
    problem: `${added.name} could never vote: the signers prune, so it must start from a snapshot that ${needed} other signers confirm, but there would be only ${next.n - 1}`,
    advice: 'A cluster of this size can take a new signer only if a signer keeps its whole history.',
  }
}

interface Missing {
  name: string
  reason: string
}

function shortfall({ n, quorum }: Manifest, missing: readonly Missing[]): string {
  const groups = [...new Set(missing.map(({ reason }) => reason))].map((reason) => {
    const names = missing.filter((signer) => signer.reason === reason).map(({ name }) => name)
    return `${listOf(names)} ${names.length === 1 ? 'is' : 'are'} ${reason}`
  })
  return `a quorum is ${quorum} of ${n} signers, but only ${n - missing.length} can vote (${groups.join('; ')})`
}

function stepName({ step, manifest }: ProposedStep): string {
  const [removed, added] = [removedKeyOf(step), addedSignerOf(step)]
  const leaver = removed && manifest.signers[signerIndexOf(manifest, removed)]
  if (leaver) return added ? `replacing ${leaver.name} with ${added.name}` : `evicting ${leaver.name}`
  if (added) return `admitting ${added.name}`
  return step.type === 'renew' ? 'starting the garbage-collection epoch' : 'this reconfiguration'
}
