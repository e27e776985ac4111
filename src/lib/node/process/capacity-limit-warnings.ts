/**
 * The limits that a cluster can reach just by running, and when to warn about each. A node reports
 * how much of each limit it has used. The table here turns those reports into the warnings of the
 * node's log and of `cluster status`, and into metrics and alert rules.
 */

import { timeText } from '../../base/time.js'
import { API_LIMITS } from '../../protocol/contract/api-constants.js'
import type { LimitUsage } from '../../protocol/contract/status.js'
import { diskWarningBytes } from '../../protocol/core/shares/disk-shares.js'

/** A limit that a node is about to reach, and what the operator can do. */
export interface LimitWarning extends LimitUsage {
  message: string
  advice: string
}

/** How one limit is measured and described. */
export interface LimitRule {
  /** A limit in seconds measures a delay, and its maximum is the longest delay that is normal. */
  unit: 'bytes' | 'count' | 'seconds' | 'milliseconds'
  /** Set if the seconds lie in the future instead. */
  isLead?: true
  /** Set if the usage counts events that should never happen, so that a percentage says nothing. */
  isIncident?: true
  /** Returns the usage from which the limit causes a warning. */
  warnAt(max: number): number
  /** Describes the usage, which is already formatted with its unit. */
  describe(used: string, subject: string): string
  /** Replaces the percentage or the period that follows the description. */
  context?(used: number, max: number): string
  advice: string
}

const GIB = 2 ** 30
const CERTIFICATE_WARNING_SECONDS = 21 * 86_400
const fraction = (part: number) => (max: number) => Math.ceil(part * max)
/**
 * A page uses three of four signers. If one fails, each of the others gets a third more pages, so a
 * later warning could come only after customers have been refused.
 */
const beforeFailoverFills = fraction(0.75)
const FULL_WATCHERS = API_LIMITS.watchers.toLocaleString('en-US')

const SET_RETENTION = 'musig manifest propose --retention 1d, or in a local cluster musig cluster renew --retention 1d'
const SHORTEN_HISTORY =
  'give the cluster a retention period, or a shorter one; on an archive node, turn pruning on or start again from a snapshot'
const NEW_CLUSTER = 'this count never decreases, so plan to move the application to a new cluster'
/** The rule for each limit, by the name under which nodes report it. Names are public. */
export const LIMIT_RULES = {
  'disk-space': {
    unit: 'bytes',
    warnAt: diskWarningBytes,
    describe: (used) => `the disk of the store has ${used} in use`,
    advice: 'a node exits when its disk is full; free some space, or enlarge the disk',
  },
  'history-disk-space': {
    unit: 'bytes',
    // A history grows by a whole epoch at once, so it needs more room than a store.
    warnAt: (max) => Math.max(fraction(0.7)(max), max - 50 * GIB),
    describe: (used, subject) => `the disk of the sink “${subject}” has ${used} in use`,
    advice: 'the node cannot prune once that disk is full; move finished files away, or enlarge the disk',
  },
  'slow-disk': {
    unit: 'milliseconds',
    warnAt: fraction(1),
    describe: (used) => `the disk of the store is slow: a durable write takes ${used}`,
    advice:
      'every vote and every execution waits for such a write; stop other programs that use the disk, or move the store to a faster one',
  },
  'store-damage': {
    unit: 'count',
    isIncident: true,
    warnAt: () => 1,
    describe: (used, subject) => `damage was found in the store (incident ${used}): ${subject}`,
    advice:
      'the node repairs this by itself, but its disk may be failing; check the disk, and then remove damage.json from the store to end this warning',
  },
  'web-certificate': {
    unit: 'seconds',
    // Tools renew a certificate when a third of its lifetime is left, and that needs no warning.
    warnAt: (max) => max - Math.min(CERTIFICATE_WARNING_SECONDS, Math.floor(0.3 * max)),
    describe: (_used, subject) => `the web certificate is valid only until ${subject}`,
    context: (used, max): string => (used < max ? `${USAGE_FORMATS.seconds(max - used)} left` : 'it has expired'),
    advice:
      'browsers cannot reach a node whose certificate has expired; put a renewed one into the file of --web-certificate',
  },
  'web-certificate-file': {
    unit: 'count',
    isIncident: true,
    warnAt: () => 1,
    describe: (_used, subject) => `the file of the web certificate has a problem: ${subject}`,
    advice:
      'correct the file of --web-certificate; if the node had a good certificate before, it serves that one, but only until its next restart',
  },
  'unbounded-store': {
    unit: 'bytes',
    warnAt: (max) => Math.min(GIB, fraction(0.5)(max)),
    describe: (used) => `the cluster has no retention, so the store grows without bound and has reached ${used}`,
    advice: `give the cluster a retention period: ${SET_RETENTION}`,
  },
  'snapshot-size': {
    unit: 'bytes',
    // The size is an estimate, so the margin is wider.
    warnAt: fraction(0.7),
    describe: (used) => `a snapshot for state sync would have about ${used}`,
    advice:
      'beyond the limit, no node can join or recover from a snapshot; upgrade to a keyed state machine, which has no such limit, or keep an archive signer',
  },
  'pruning-blocked': {
    unit: 'seconds',
    warnAt: fraction(1),
    describe: (used, subject) => `${subject} has blocked pruning for ${used}`,
    advice:
      'the store grows meanwhile; if the cause is a sink, repair or remove it, and if it is a signer, start or replace it',
  },
  'garbage-collection-overdue': {
    unit: 'seconds',
    warnAt: fraction(1),
    describe: (used) => `the next garbage-collection epoch is overdue by ${used}`,
    advice:
      'the stores grow meanwhile, and new transactions will have to wait; check that a quorum of signers is ready and that their clocks agree',
  },
  'time-ahead': {
    unit: 'seconds',
    isLead: true,
    warnAt: fraction(1),
    describe: (used) => `the cut-off time or the time of a key is ${used} ahead of the clocks`,
    advice:
      'transactions and documents expire early meanwhile; if the clocks are behind, correct them, and otherwise wait for that time or start a new cluster from the file of: musig state export FILE',
  },
  heap: {
    unit: 'bytes',
    warnAt: fraction(0.8),
    describe: (used) => `the JavaScript heap of the process holds ${used}`,
    advice: 'the process exits at the limit; restart it with a higher NODE_OPTIONS=--max-old-space-size=MEGABYTES',
  },
  memory: {
    unit: 'bytes',
    warnAt: fraction(0.8),
    describe: (used) => `the process has ${used} of resident memory`,
    advice: 'the system may kill the process at the limit; give it more memory, or lower --machine-workers',
  },
  'file-descriptors': {
    unit: 'count',
    warnAt: fraction(0.8),
    describe: (used) => `the process has ${used} open files and connections`,
    advice: 'a node exits if it cannot open a file of its store; restart it with a higher ulimit -n or LimitNOFILE',
  },
  watchers: {
    unit: 'count',
    warnAt: beforeFailoverFills,
    describe: (used) => `the node serves ${used} watchers`,
    advice: `at the limit, further pages get no live rows, and a signer that fails adds its watchers to the others; if the limit is below ${FULL_WATCHERS}, restart the node with a higher ulimit -n or LimitNOFILE, and otherwise let idle pages close their watches`,
  },
  'pushed-pages': {
    unit: 'count',
    warnAt: beforeFailoverFills,
    describe: (used) => `the node pushes ${used} pages of live lists`,
    advice:
      'at the limit, further lists need a query for each change, and take further watchers; open fewer or shorter lists, and give the node a heap of at least 1 GiB',
  },
  'retained-batches': {
    unit: 'count',
    warnAt: fraction(0.8),
    describe: (used) => `the history holds ${used} batches`,
    advice: SHORTEN_HISTORY,
  },
  'retained-transactions': {
    unit: 'count',
    warnAt: fraction(0.8),
    describe: (used) => `the history holds ${used} transaction ids`,
    advice: SHORTEN_HISTORY,
  },
  'key-log-entries': {
    unit: 'count',
    warnAt: fraction(0.8),
    describe: (used) => `the key logs hold ${used} entries`,
    advice: SHORTEN_HISTORY,
  },
  keys: {
    unit: 'count',
    warnAt: fraction(0.8),
    describe: (used) => `${used} dependency keys have a log`,
    advice: 'only a cluster with retention forgets keys; give the cluster a retention period, or a shorter one',
  },
  'state-entries': {
    unit: 'count',
    warnAt: fraction(0.8),
    describe: (used) => `the state machine holds ${used} accounts, documents or logs`,
    advice: 'the node exits at the limit; split the application across several clusters',
  },
  'total-batches': {
    unit: 'count',
    warnAt: fraction(0.8),
    describe: (used) => `the cluster has executed ${used} batches`,
    advice: 'the height of a busy key can overflow; give the cluster a retention period, which removes the limit',
  },
  reconfigurations: {
    unit: 'count',
    warnAt: fraction(0.8),
    describe: (used) => `a new node must verify a chain of ${used} reconfigurations`,
    advice: `beyond the limit, no node can join or recover from a snapshot; ${NEW_CLUSTER}`,
  },
} satisfies Record<string, LimitRule>

/** Builds a node's report on one limit. */
export function usageOf(
  name: keyof typeof LIMIT_RULES,
  used: number,
  max: number,
  subject: string | null = null,
): LimitUsage {
  return { name, subject, used: Math.max(0, Math.floor(used)), max: Math.max(1, Math.floor(max)) }
}

/** Returns the rule of a limit, or undefined if this release does not know the limit. */
export function ruleOf(name: string): LimitRule | undefined {
  return Object.hasOwn(LIMIT_RULES, name) ? LIMIT_RULES[name as keyof typeof LIMIT_RULES] : undefined
}

/** Returns the warnings for a node's report. `now` is the time in Unix milliseconds. */
export function warningsOf(limits: readonly LimitUsage[], now: number): LimitWarning[] {
  return limits.flatMap((usage) => {
    const { name, subject, used, max } = usage
    const rule = ruleOf(name)
    if (!rule || used < rule.warnAt(max)) return []
    const format = USAGE_FORMATS[rule.unit]
    const period = () => (rule.isLead ? `until ${timeText(now + 1000 * used)}` : `since ${timeText(now - 1000 * used)}`)
    const share = () => `${Math.floor((100 * used) / max)}% of ${format(max)}`
    const context = rule.context?.(used, max) ?? (rule.unit === 'seconds' ? period() : share())
    const fact = rule.describe(format(used), subject ?? '')
    return [{ ...usage, message: rule.isIncident ? fact : `${fact} (${context})`, advice: rule.advice }]
  })
}

/** Formats a value in each unit that limits have. */
export const USAGE_FORMATS: Record<LimitRule['unit'], (value: number) => string> = {
  bytes: (value) => scaled(value, { bytes: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: GIB, TiB: 2 ** 40 }),
  seconds: (value) => scaled(value, { s: 1, min: 60, h: 3600, d: 86_400 }),
  milliseconds: (value) => scaled(value, { ms: 1, s: 1000 }),
  count: (value) => value.toLocaleString('en-US'),
}

/** Formats a value in the largest of the ascending units that it reaches. */
function scaled(value: number, units: Record<string, number>): string {
  const [unit, size] = Object.entries(units).findLast(([, size]) => size <= Math.max(1, value)) ?? ['', 1]
  return `${Number((value / size).toFixed(1))} ${unit}`
}
