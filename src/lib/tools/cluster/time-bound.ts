/** Chooses a new cluster's time bound, and the state machine version that suits it. */
import { MusigError } from '../../base/errors.js'
import { nameWithoutTimeBound } from '../../protocol/machines/state-machine-versions.js'
import type { Manifest } from '../../protocol/model/manifest.js'

const DEFAULT_TIME_BOUND_MS = 10_000
/** The default leaves a batch time for this many hops between the two most distant signers. */
const HOPS = 20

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
  const boundMs = timeBoundMs ?? defaultMs
  if (boundMs > 0) return { machine, timeBoundMs: boundMs }
  const earlier = nameWithoutTimeBound(machine)
  if (earlier === machine || !(isFixed || typed === machine)) return { machine: earlier }
  throw new MusigError('BAD_INPUT', `the state machine ${machine} needs a time bound; leave out --time-bound off`)
}
