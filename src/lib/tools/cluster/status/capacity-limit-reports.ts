/** Reads the limits that nodes report, and turns them into the lines and warnings of `cluster status`. */
import { getOrAdd } from '../../../base/collections.js'
import { plain } from '../../../base/sanitize-output.js'
import { type LimitWarning, USAGE_FORMATS, warningsOf } from '../../../node/process/capacity-limit-warnings.js'
import type { LimitUsage } from '../../../protocol/contract/status.js'
import { formatSignerRanges } from '../local/saved-network-faults.js'

/** A warning about a limit, and the node that reported the usage. */
export interface NodeLimitWarning extends LimitWarning {
  role: 'signer' | 'peer'
  index: number
}

interface Node {
  index: number
  /** A signer's index in the current manifest. */
  seat?: number | null
  state: string
  limits: LimitUsage[] | null
}

/** The most entries that are read from one node's report. */
const MAX_ENTRIES = 256
const MAX_SUBJECT_CHARACTERS = 100
const NAME = /^[a-z][a-z0-9-]{0,63}$/
/** The most lines about one limit, so that a Byzantine node cannot crowd out other warnings. */
const MAX_LINES_PER_LIMIT = 5

/**
 * Returns the limits that a node reported, or null if it reported none. The
 * node may be Byzantine, so malformed and repeated entries are dropped.
 */
export function readLimits(reported: unknown): LimitUsage[] | null {
  if (!Array.isArray(reported)) return null
  const limits = new Map<string, LimitUsage>()
  for (const entry of reported.slice(0, MAX_ENTRIES)) {
    const { name, subject: text = null, used, max } = entry ?? {}
    if (typeof name !== 'string' || !NAME.test(name) || (text !== null && typeof text !== 'string')) continue
    if (!Number.isSafeInteger(used) || !Number.isSafeInteger(max) || used < 0 || max < 1) continue
    const subject = text === null ? null : plain(text.slice(0, MAX_SUBJECT_CHARACTERS))
    limits.set(`${name} ${subject}`, { name, subject, used, max })
  }
  return [...limits.values()]
}

/** Returns the warnings of all nodes, except evicted signers. `now` is in Unix milliseconds. */
export function findLimitWarnings(signers: readonly Node[], peers: readonly Node[], now: number): NodeLimitWarning[] {
  const nodes = [
    ...signers.map((node) => ({ ...node, role: 'signer' as const })),
    ...peers.map((node) => ({ ...node, role: 'peer' as const })),
  ].filter(({ state }) => state !== 'evicted')
  // A node names a signer by its index in the manifest, but people know it by its number.
  const names = new Map(signers.map(({ seat, index }) => [`signer ${seat}`, `signer ${index}`]))
  function messageOf({ subject, message }: LimitWarning): string {
    return subject === null ? message : message.replace(subject, () => names.get(subject) ?? subject)
  }
  return nodes.flatMap(({ role, index, limits }) =>
    warningsOf(limits ?? [], now).map((warning) => ({ role, index, ...warning, message: messageOf(warning) })),
  )
}

/**
 * Returns the warnings as lines of text. Nodes that warn about the same limit and subject share a
 * line, which shows the highest usage among them. The advice for each limit is given once.
 */
export function limitLines(warnings: readonly NodeLimitWarning[]): string[] {
  const highestFirst = [...warnings].sort((a, b) => b.used / b.max - a.used / a.max)
  return groupBy(highestFirst, ({ name }) => name).flatMap((ofLimit) => {
    const groups = groupBy(ofLimit, ({ subject }) => subject).sort((a, b) => b.length - a.length)
    const omitted = groups.length - MAX_LINES_PER_LIMIT
    return [
      ...groups.slice(0, MAX_LINES_PER_LIMIT).map(([highest, ...others]) => {
        const also = others.length === 0 ? '' : `; also reported by ${nodesText(others)}`
        return `warning from ${nodesText([highest])}: ${highest.message}${also}`
      }),
      ...(omitted > 0 ? [`… and ${omitted} more; --json shows all warnings`] : []),
      `  ${ofLimit[0].advice}`,
    ]
  })
}

/** Returns the watchers and the pushed pages of the signers that have the least room, if any signer has some. */
export function openPageLines(signers: readonly Node[]): string[] {
  const titles = { watchers: 'Watchers', 'pushed-pages': 'Pushed pages' }
  return Object.entries(titles).flatMap(([limit, title]) => {
    const [fullest] = signers
      .filter(({ state }) => state !== 'evicted')
      .flatMap(({ index, limits }) => (limits ?? []).map((usage) => ({ index, ...usage })))
      .filter(({ name, used }) => name === limit && used > 0)
      .sort((a, b) => b.used / b.max - a.used / a.max)
    if (!fullest) return []
    const { count } = USAGE_FORMATS
    return [`${title}: ${count(fullest.used)} of ${count(fullest.max)} at the fullest signer (signer ${fullest.index})`]
  })
}

function groupBy<T>(items: readonly T[], keyOf: (item: T) => unknown): [T, ...T[]][] {
  const groups = new Map<unknown, T[]>()
  for (const item of items) getOrAdd(groups, keyOf(item), () => []).push(item)
  return [...groups.values()] as [T, ...T[]][]
}

function nodesText(warnings: readonly NodeLimitWarning[]): string {
  return groupBy(warnings, ({ role }) => role)
    .map((group) => {
      const indexes = formatSignerRanges(group.map(({ index }) => index))
      return `${group[0].role}${group.length > 1 ? 's' : ''} ${indexes}`
    })
    .join(' and ')
}
