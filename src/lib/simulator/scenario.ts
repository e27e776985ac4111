/**
 * Defines and validates the settings of a simulated run.
 * The seed determines everything else: when each transaction is submitted, when each signer
 * crashes, and which messages are lost.
 */
import { MusigError } from '../base/errors.js'
import { ATTACK_NAMES } from '../protocol/attacks/attack-catalog.js'
import { DEFAULT_FANOUT, readFanout } from '../protocol/model/fanout.js'
import { type Manifest, parseTolerance } from '../protocol/model/manifest.js'
import { LIMITS } from '../protocol/model/protocol-limits.js'
import { parseDelay } from './delay-distributions.js'
import { REGIONS } from './region-latencies.js'
import { type Scenario as Settings, TOPOLOGIES } from './settings.js'

export { TOPOLOGIES, type Topology } from './settings.js'

/** The valid values of `Scenario.lie`. */
export const ATTACK_CHOICES: readonly string[] = ['any', ...ATTACK_NAMES]
/** The strategies for building a batch's tree when signers are in several regions. */
export const TREES = ['regional', 'random'] as const
/** The valid values of `Scenario.reconfigurationVersion`. */
export const RECONFIGURATION_VERSIONS = ['1', '2', 'mixed'] as const
/** The valid values of `Scenario.order`. */
export const ORDERS = ['default', 'fair'] as const
/** The valid values of `Scenario.priority`. */
export const PRIORITIES = ['id', 'epoch'] as const
/** The time bound of a run with fair order that gives none, which is that of a real cluster. */
const FAIR_TIME_BOUND_MS = 10_000
/** The size in bytes of a transaction in a bundle. */
export const BUNDLED_BYTES = 128
const MAX_BUNDLE = LIMITS.payloadBytes / BUNDLED_BYTES
/** The maximum uplink bandwidth, in Mbit/s. */
const MAX_BANDWIDTH = 1_000_000

/**
 * The maximum number of transactions, which is limited because a run keeps its history in memory.
 */
const MAX_TXS = 1_000_000

/** The settings of a simulated run, with the defaults filled in. */
export type Scenario = Required<Settings>

/** The default scenario: seven signers and no faults. */
export const DEFAULT_SCENARIO: Scenario = {
  seed: 1,
  n: 7,
  txs: 5,
  windowMs: 50,
  contention: 0.5,
  hotKeys: 2,
  invalid: 0,
  delay: '1-10',
  loss: 0,
  duplicate: 0,
  reorder: false,
  disk: '1',
  signing: '0',
  crashes: 0,
  restarts: 0,
  losses: 0,
  cuts: 0,
  slow: 0,
  partitions: 0,
  pauses: 0,
  pauseMs: 10_000,
  jumps: 0,
  timeBoundMs: 0,
  order: 'default',
  priority: 'id',
  wrongClocks: 0,
  results: false,
  topology: 'tree',
  fanout: String(DEFAULT_FANOUT),
  tolerance: '1/2',
  deltaMs: 0,
  liars: 0,
  lie: 'any',
  peers: 0,
  confirm: 0,
  snapshotEvery: 0,
  retentionSeconds: 0,
  evicts: 0,
  admits: 0,
  replaces: 0,
  renews: 0,
  evictByzantine: false,
  reconfigurationVersion: '2',
  regions: 0,
  regionMs: 40,
  wideArea: false,
  tree: 'regional',
  bandwidth: 0,
  load: 0,
  turns: 4,
  bundle: 100,
  limitMs: 240_000,
  signMs: 0,
  verifyMs: 0,
  messageMs: 0,
  bytes: false,
}

/**
 * What the commands and the library run if the user sets nothing. It breaks ties as a new cluster does.
 * `DEFAULT_SCENARIO` breaks them by id, because traces and shared pages that name no priority rely on that.
 */
export const USER_SCENARIO: Scenario = { ...DEFAULT_SCENARIO, priority: 'epoch' }

/** Validates a scenario. Throws `BAD_INPUT` with the name of the invalid setting. */
export function validateScenario(
  scenario: Scenario,
  { n, quorum, crashBound }: Pick<Manifest, 'n' | 'quorum' | 'crashBound'>,
): void {
  const reject = (text: string): never => {
    throw new MusigError('BAD_INPUT', text)
  }
  const counts = [
    'n',
    'txs',
    'hotKeys',
    'crashes',
    'restarts',
    'losses',
    'cuts',
    'slow',
    'partitions',
    'pauses',
    'jumps',
    'timeBoundMs',
    'wrongClocks',
    'liars',
    'peers',
    'confirm',
    'snapshotEvery',
    'retentionSeconds',
    'evicts',
    'admits',
    'replaces',
    'renews',
    'regions',
    'load',
    'turns',
    'bundle',
    'seed',
  ] as const
  for (const name of counts)
    if (!Number.isSafeInteger(scenario[name]) || scenario[name] < 0)
      reject(`${name} is ${typeof scenario[name] === 'string' ? 'text' : scenario[name]}, not a whole number ≥ 0`)
  // Library callers and trace files may supply values of any type.
  for (const [name, defaultValue] of Object.entries(DEFAULT_SCENARIO))
    if (typeof scenario[name as keyof Scenario] !== typeof defaultValue)
      reject(`${name} must be a ${typeof defaultValue}`)
  if (scenario.n === 0) reject('n is 0; a cluster needs at least one signer')
  if (scenario.n > LIMITS.signers) reject(`n is ${scenario.n}; the maximum is ${LIMITS.signers} signers`)
  if (scenario.txs > MAX_TXS) reject(`txs is ${scenario.txs}; the maximum is ${MAX_TXS}`)
  if (!TOPOLOGIES.includes(scenario.topology)) reject(`topology must be one of ${TOPOLOGIES.join(', ')}`)
  if (readFanout(scenario.fanout) !== DEFAULT_FANOUT && scenario.topology !== 'tree')
    reject(`the ${scenario.topology} topology has no fanout; leave out --fanout or --topology`)
  for (const name of ['contention', 'invalid', 'loss', 'duplicate'] as const)
    if (!(scenario[name] >= 0 && scenario[name] <= 1))
      reject(`${name} is ${scenario[name]}; it must be a fraction from 0 to 1`)
  for (const name of [
    'windowMs',
    'pauseMs',
    'deltaMs',
    'timeBoundMs',
    'limitMs',
    'regionMs',
    'signMs',
    'verifyMs',
    'messageMs',
  ] as const)
    if (!(scenario[name] >= 0 && scenario[name] <= 86_400_000))
      reject(`${name} is ${scenario[name]}; it must be from 0 to 86400000 ms (one day)`)
  validateScale(scenario, reject)
  if (scenario.contention > 0 && scenario.hotKeys === 0) reject('contention needs at least one hot key')
  if (scenario.crashes > crashBound)
    reject(
      `${scenario.crashes} of ${n} signers would crash permanently; the cluster tolerates at most n − q = ${crashBound}`,
    )
  if (scenario.crashes + scenario.restarts > n)
    reject(`${scenario.crashes} crashes and ${scenario.restarts} restarts are more than the ${n} signers`)
  if (scenario.crashes + scenario.losses > n)
    reject(`${scenario.crashes} crashes and ${scenario.losses} losses are more than the ${n} signers`)
  if ((scenario.cuts > 0 || scenario.slow > 0) && n < 2) reject('cuts and slow links need at least two signers')
  const faults =
    scenario.crashes +
    scenario.restarts +
    scenario.losses +
    scenario.cuts +
    scenario.partitions +
    scenario.loss +
    scenario.duplicate
  if (scenario.topology === 'mesh' && faults > 0)
    reject(
      'the mesh topology has no recovery and supports only fault-free runs; remove the faults or use the tree topology',
    )
  if (scenario.confirm > quorum)
    reject(
      `confirm is ${scenario.confirm}; it must not exceed the quorum of ${quorum}, because the other signers may be down`,
    )
  if (scenario.topology === 'mesh' && scenario.peers > 0) reject('the mesh topology does not support peers')
  if (scenario.snapshotEvery > 0 && scenario.peers > 0)
    reject('--snapshot-every cannot be combined with --peers, because simulated peers need the unpruned history')
  validateReconfigurations(scenario, reject)
  validateOrder(scenario, reject)
  if (scenario.wrongClocks > n) reject(`${scenario.wrongClocks} wrong clocks are more than the ${n} signers`)
  if (scenario.topology === 'mesh' && scenario.timeBoundMs > 0)
    reject('the mesh topology does not support a time bound')
  if (scenario.topology === 'mesh' && scenario.results) reject('the mesh topology does not support result certificates')
  if (scenario.liars > n) reject(`${scenario.liars} Byzantine signers are more than the ${n} signers`)
  if (!ATTACK_CHOICES.includes(scenario.lie))
    reject(`“${scenario.lie}” is not an attack strategy; choose one of ${ATTACK_CHOICES.join(', ')}`)
  parseDelay(scenario.delay)
  parseDelay(scenario.disk)
  parseDelay(scenario.signing)
  parseTolerance(scenario.tolerance)
}

/** Returns the scenario with the time bound that fair order implies. */
export function withImpliedTimeBound(scenario: Scenario): Scenario {
  const isImplied = scenario.order === 'fair' && scenario.timeBoundMs === 0
  return isImplied ? { ...scenario, timeBoundMs: FAIR_TIME_BOUND_MS } : scenario
}

function validateOrder({ order, priority, topology, n, admits }: Scenario, reject: (text: string) => never): void {
  if (!PRIORITIES.includes(priority)) reject(`priority is “${priority}”; choose one of ${PRIORITIES.join(', ')}`)
  if (!ORDERS.includes(order)) reject(`order is “${order}”; choose one of ${ORDERS.join(', ')}`)
  if (order !== 'fair') return
  if (topology === 'mesh') reject('the mesh topology does not support fair order; use the tree or star topology')
  if (n + admits > LIMITS.fairSigners)
    reject(
      `fair order allows at most ${LIMITS.fairSigners} signers, not ${n + admits}; use fewer, or the default order`,
    )
}

/** Returns the number of reconfigurations that the operators of a run carry out. */
export function countReconfigurations({ evicts, admits, replaces, renews }: Scenario): number {
  return evicts + admits + replaces + renews
}

/** Returns the number of signers that are not in the genesis manifest and join during the run. */
export function countNewSigners({ admits, replaces }: Scenario): number {
  return admits + replaces
}

function validateReconfigurations(scenario: Scenario, reject: (text: string) => never): void {
  const { n, evicts, admits, replaces, reconfigurationVersion, topology } = scenario
  if (evicts >= n) reject(`cannot evict ${evicts} of ${n} signers; at least one must remain`)
  if (evicts + replaces >= n)
    reject(`cannot evict ${evicts} and replace ${replaces} of ${n} signers; at least one must remain`)
  if (n + admits > LIMITS.signers) reject(`admits is ${admits}; a cluster has at most ${LIMITS.signers} signers`)
  if (!RECONFIGURATION_VERSIONS.includes(reconfigurationVersion))
    reject(
      `reconfigurationVersion is “${reconfigurationVersion}”; choose one of ${RECONFIGURATION_VERSIONS.join(', ')}`,
    )
  if (replaces > 0 && reconfigurationVersion === '1')
    reject('version 1 cannot replace a signer in one step; use --reconfiguration-version 2, or --evicts and --admits')
  if (topology === 'mesh' && countReconfigurations(scenario) + scenario.retentionSeconds > 0)
    reject('the mesh topology does not support reconfiguration')
}

/** Validates the region, bandwidth and load settings. */
function validateScale(
  { n, regions, wideArea, tree, bandwidth, load, turns, bundle }: Scenario,
  reject: (text: string) => never,
): void {
  if (wideArea && (regions < 2 || regions > REGIONS.length))
    reject(`regions is ${regions}; --wide-area needs 2 to ${REGIONS.length}: ${REGIONS.join(', ')}`)
  if (!TREES.includes(tree)) reject(`tree must be one of ${TREES.join(', ')}`)
  if (!(bandwidth >= 0 && bandwidth <= MAX_BANDWIDTH))
    reject(`bandwidth is ${bandwidth}; it must be from 0 to ${MAX_BANDWIDTH} Mbit/s`)
  if (load > n) reject(`load is ${load}; it must not exceed the number of signers (${n})`)
  if (load > 0 && turns < 2) reject(`turns is ${turns}; it must be at least 2, because the first batch is not measured`)
  if (load * turns > MAX_TXS) reject(`load × turns is ${load * turns} batches; the maximum is ${MAX_TXS}`)
  if (bundle < 1 || bundle > MAX_BUNDLE) reject(`bundle is ${bundle}; it must be from 1 to ${MAX_BUNDLE} transactions`)
}
