/**
 * Places the events of several transactions on one axis. Different times always get different places,
 * so rounding cannot make two bars overlap that did not. A long time in which none of the
 * transactions was in progress is left out, because it would leave no room for the bars.
 */
import { present } from '../../base/errors.js'
import type { BatchTimes } from './concurrency-data.js'

/** The axis, in whole units such as columns or pixels. */
export interface TimeScale {
  /** Returns the place of one of the times from which the scale was made. */
  placeOf(ms: number): number
  /** The parts of the axis that are drawn. Idle time is left out between two of them. */
  readonly stretches: readonly { readonly fromMs: number; readonly toMs: number }[]
}

/** An idle time is left out if it is longer than this share of the time in which something was in progress. */
const MAX_IDLE_SHARE = 0.5

/** Fits the times into `room` units, unless they need more. An idle time that is left out takes `breakWidth`. */
export function timeScaleOf(rows: readonly BatchTimes[], room: number, breakWidth: number): TimeScale {
  const all = rows.flatMap(({ arrivedMs, decidedMs, endMs }) => [arrivedMs, decidedMs ?? endMs, endMs])
  const [start = 0, ...rest] = [...new Set(all)].sort((a, b) => a - b)
  const steps = rest.map((toMs, i) => {
    const fromMs = rest[i - 1] ?? start
    return { toMs, ms: toMs - fromMs, isBusy: rows.some((row) => row.arrivedMs <= fromMs && toMs <= row.endMs) }
  })
  const totalMs = (some: typeof steps) => some.reduce((sum, { ms }) => sum + ms, 0)
  const maxIdleMs = MAX_IDLE_SHARE * totalMs(steps.filter(({ isBusy }) => isBusy))
  const drawn = steps.filter(({ isBusy, ms }) => isBusy || ms <= maxIdleMs)
  const spare = Math.max(0, room - drawn.length - breakWidth * (steps.length - drawn.length))
  const places = new Map([[start, 0]])
  const stretches = [{ fromMs: start, toMs: start }]
  let [fixed, drawnMs] = [0, 0]
  for (const step of steps) {
    if (drawn.includes(step)) {
      fixed += 1
      drawnMs += step.ms
      present(stretches.at(-1), 'a stretch').toMs = step.toMs
    } else {
      fixed += breakWidth
      stretches.push({ fromMs: step.toMs, toMs: step.toMs })
    }
    places.set(step.toMs, fixed + Math.round((spare * drawnMs) / (totalMs(drawn) || 1)))
  }
  return { placeOf: (ms) => present(places.get(ms), 'the place of a time'), stretches }
}
