/**
 * The Byzantine signers of a local cluster: parses `--byzantine`, decides which signers share a
 * process, and describes them to the user. The attack strategies are in `protocol/attacks/`.
 */
import { MusigError } from '../../../base/errors.js'
import { COLLUDE, GROUP_ATTACKS } from '../../../protocol/attacks/attack-catalog.js'
import { PROCESS_ATTACK_NAMES, parseProcessAttackName } from '../../../protocol/attacks/forgery-catalog.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import type { ClusterRecord } from '../cluster-folder.js'
import { formatSignerRanges } from './saved-network-faults.js'

/** Signers with the same attack strategy, as recorded in cluster.json. */
export type ByzantineGroup = ClusterRecord['liars'][number]
/** Signers with the same attack strategy, as the user requests them: without a seed. */
export type RequestedByzantineGroup = Omit<ByzantineGroup, 'seed'>

/** The value that makes all signers honest again. */
const NONE = 'none'

/**
 * The values of `cluster restart --byzantine`: the strategies that need no accomplices, and `none`.
 */
export const SOLO_STRATEGIES: readonly string[] = [
  ...PROCESS_ATTACK_NAMES.filter((strategy) => !GROUP_ATTACKS.includes(strategy)),
  NONE,
]

/**
 * Parses values such as `3:equivocate` and `0-2:collude`, also in comma-separated lists. `none`
 * gives an empty list. Throws `BAD_INPUT` for an invalid value.
 */
export function parseByzantineFlag(specs: readonly string[]): RequestedByzantineGroup[] {
  const all = specs.flatMap((spec) => spec.split(',')).map((spec) => spec.trim())
  if (all.length === 1 && all[0] === NONE) return []
  if (all.includes(NONE))
    throw new MusigError(
      'BAD_INPUT',
      `--byzantine ${all.join()}: ${NONE} cannot be combined with other values; give either ${NONE} or the Byzantine signers`,
    )
  const groups = all.map(parseOne)
  const seen = new Set<number>()
  for (const { signers } of groups)
    for (const signer of signers) {
      if (seen.has(signer))
        throw new MusigError(
          'BAD_INPUT',
          `--byzantine ${all.join()}: signer ${signer} is named twice; give each signer one strategy`,
        )
      seen.add(signer)
    }
  return groups
}

function parseOne(spec: string): RequestedByzantineGroup {
  const [, from, to, strategy] = /^(\d{1,4})(?:-(\d{1,4}))?:(.+)$/.exec(spec) ?? []
  if (from === undefined || strategy === undefined)
    throw new MusigError(
      'BAD_INPUT',
      `--byzantine ${spec} is not I:STRATEGY, I-J:STRATEGY or ${NONE}, as in 3:equivocate or 0-2:${COLLUDE}`,
    )
  const [first, last] = [Number(from), Number(to ?? from)]
  if (last < first)
    throw new MusigError(
      'BAD_INPUT',
      `--byzantine ${spec}: ${first}-${last} goes backwards; give the smaller index first`,
    )
  return {
    signers: Array.from({ length: last - first + 1 }, (_, i) => first + i),
    strategy: parseProcessAttackName(strategy),
  }
}

/** Throws `BAD_INPUT` if a Byzantine signer's index does not exist in a cluster of n signers. */
export function checkByzantineSigners(groups: readonly RequestedByzantineGroup[], n: number): void {
  for (const { signers, strategy } of groups) {
    const last = signers.at(-1) ?? 0
    if (last >= n)
      throw new MusigError(
        'BAD_INPUT',
        `--byzantine ${last}:${strategy}: there is no signer ${last}; they are numbered 0 to ${n - 1}`,
      )
  }
}

/** The name of signer `index`'s process: `3`, or `0-31` if it shares one. */
export function processName(
  index: number,
  { pack, apart, n, liars: groups }: Pick<ClusterRecord, 'pack' | 'apart' | 'n' | 'liars'>,
): string {
  // Colluding signers share state in memory, so they need one process.
  const group = groups.find(
    ({ signers, strategy }) => GROUP_ATTACKS.includes(strategy) && signers.includes(index),
  )?.signers
  // Admitted signers have their own process.
  if (!group && (index >= n || apart.includes(index))) return String(index)
  const first = group?.[0] ?? index - (index % pack)
  const last = group?.at(-1) ?? Math.min(n, first + pack) - 1
  return first === last ? String(first) : `${first}-${last}`
}

/** The log of the signer's process. */
export function logOf(index: number, record: Parameters<typeof processName>[1]): string {
  return `logs/${processName(index, record)}.log`
}

/** Returns a signer's attack strategy and seed, or undefined for an honest signer. */
export function attackOf(index: number, { liars: groups }: Pick<ClusterRecord, 'liars'>): ByzantineGroup | undefined {
  return groups.find(({ signers }) => signers.includes(index))
}

/**
 * Returns the Byzantine groups after one signer has switched to another strategy or to `none`.
 * Throws `BAD_INPUT` if the old or the new strategy involves collusion.
 */
export function withChangedAttack(
  index: number,
  strategy: string,
  { liars: groups }: Pick<ClusterRecord, 'liars'>,
): (RequestedByzantineGroup & { seed?: string })[] {
  const newStrategy = strategy === NONE ? undefined : parseProcessAttackName(strategy)
  const together = [attackOf(index, { liars: groups })?.strategy, newStrategy].find(
    (one) => one !== undefined && GROUP_ATTACKS.includes(one),
  )
  if (together !== undefined)
    throw new MusigError(
      'BAD_INPUT',
      `${together} takes several signers that start together: stop the cluster, and give them to musig cluster up --byzantine`,
    )
  const others = groups.map((one) => ({ ...one, signers: one.signers.filter((signer) => signer !== index) }))
  return [
    ...others.filter(({ signers }) => signers.length > 0),
    ...(newStrategy === undefined ? [] : [{ signers: [index], strategy: newStrategy }]),
  ]
}

/**
 * Returns one line that describes the cluster's Byzantine signers, or undefined if there are none.
 */
export function describeByzantineSigners(
  { liars: groups }: Pick<ClusterRecord, 'liars'>,
  manifest: Manifest,
): string | undefined {
  const count = groups.reduce((sum, { signers }) => sum + signers.length, 0)
  if (count === 0) return undefined
  const who = groups.map(({ signers, strategy }) => `${formatSignerRanges(signers)} ${strategy}`).join(', ')
  return `${count === 1 ? 'one signer is Byzantine' : `${count} signers are Byzantine`}: ${who}${boundText(count, manifest)}`
}

function boundText(count: number, { n, deltaMs, asyncByzantineBound, syncByzantineBound }: Manifest): string {
  const bound = deltaMs > 0 ? syncByzantineBound : asyncByzantineBound
  if (count > bound)
    return `; this exceeds the fault bound: ${count} of ${n}, but the cluster tolerates at most ${bound}`
  return count > asyncByzantineBound ? `; tolerated only while messages take less than ${deltaMs} ms` : ''
}

/** Whether both lists assign the same strategies to the same signers. */
export function haveSameAttacks(
  requested: readonly RequestedByzantineGroup[],
  existing: readonly RequestedByzantineGroup[],
): boolean {
  const text = (groups: readonly RequestedByzantineGroup[]) =>
    groups
      .flatMap(({ signers, strategy }) =>
        GROUP_ATTACKS.includes(strategy)
          ? [`${formatSignerRanges(signers)}:${strategy}`]
          : signers.map((signer) => `${signer}:${strategy}`),
      )
      .sort()
      .join()
  return text(requested) === text(existing)
}
