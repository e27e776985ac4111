/** The time bound of a new cluster: its default, and how users write it (protocol/time.md). */
import { MusigError } from '../base/errors.js'
import { excerpt } from '../base/normalize-user-input.js'
import { readDurationSeconds, timeBoundText } from '../base/time.js'
import { MAX_TIME_BOUND_MS, type Manifest } from '../core/model/manifest.js'
import { isBuiltInVersion, nameWithoutTimeBound, newestName } from '../state-machines/state-machine-versions.js'

export const DEFAULT_TIME_BOUND_MS = 10_000
/** The default leaves a batch time for this many hops between the two most distant signers. */
const HOPS = 20

/** Parses a time bound into milliseconds, or 0 for `off`. Throws `BAD_INPUT`. */
export function readTimeBound(typed: string): number {
  if (typed.trim().toLowerCase() === 'off') return 0
  const ms = 1000 * (readDurationSeconds(typed) ?? 0)
  if (ms > 0 && ms <= MAX_TIME_BOUND_MS) return ms
  throw new MusigError(
    'BAD_INPUT',
    `“${excerpt(typed)}” is not a time bound; give a duration from 1s to ${timeBoundText(MAX_TIME_BOUND_MS)}, such as 10s or 2m, or off`,
  )
}

/**
 * Whether an earlier version of a built-in state machine was asked for. That is how a cluster is
 * made for earlier releases, which cannot read a time bound.
 */
function isEarlierVersion(typed = ''): boolean {
  return isBuiltInVersion(typed) && typed !== newestName(typed.replace(/\/\d+$/, ''))
}

/** What the creator of a cluster has chosen. */
interface Choices {
  /** 0: none; undefined: the default. */
  timeBoundMs?: number | undefined
  /** The largest one-way latency between two signers. */
  distanceMs: number
  /** The state machine as it was typed, if it was. */
  machine?: string | undefined
}

/**
 * Returns the fields `timeBoundMs` and `machine` of a new manifest. `machine` is the newest version
 * of the chosen state machine, or that of an export (`isFixed`). Throws `BAD_INPUT` if a version
 * that was asked for needs a time bound, and there is none.
 */
export function timeBoundFields(
  { timeBoundMs, distanceMs, machine: typed }: Choices,
  machine: string,
  isFixed: boolean,
): Pick<Manifest, 'machine' | 'timeBoundMs'> {
  const defaultMs = Math.max(DEFAULT_TIME_BOUND_MS, 1000 * Math.ceil((HOPS * distanceMs) / 1000))
  const boundMs = timeBoundMs ?? (isEarlierVersion(typed) ? 0 : defaultMs)
  if (boundMs > 0) return { machine, timeBoundMs: boundMs }
  const earlier = nameWithoutTimeBound(machine)
  if (earlier === machine || !(isFixed || typed === machine)) return { machine: earlier }
  throw new MusigError('BAD_INPUT', `the state machine ${machine} needs a time bound; leave out --time-bound off`)
}
