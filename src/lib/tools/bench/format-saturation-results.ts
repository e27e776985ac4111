/** Formats a saturation benchmark as a table of load steps and a summary. */
import { countText, msText } from './format-benchmark-results.js'
import type { RampResult, RampStep } from './saturation-benchmark.js'

/** The titles of the table's columns. */
export const RAMP_HEAD = ['load', 'per second', 'growth', 'p50', 'p99', 'fast', 'errors']

/** Returns one row per load step, with the open-loop step last. */
export function rampRows({ steps, knee, loaded }: RampResult): (string | number)[][] {
  const rows = steps.map((step, i) => [
    ...[
      `${step.clients} ${step.clients === 1 ? 'client' : 'clients'}${step === knee ? ', the knee' : ''}`,
      countText(step.perSecond),
    ],
    ...[growthText(steps[i - 1], step), ...commonCells(step)],
  ])
  if (!loaded) return rows
  return [
    ...rows,
    [`${countText(loaded.rate ?? 0)} per second, open loop`, countText(loaded.perSecond), '', ...commonCells(loaded)],
  ]
}

/** Describes the saturation point, and the latencies at a load below it. */
export function rampSentences({ steps, knee, saturated, loaded, interrupted, down }: RampResult): string[] {
  if (interrupted && !knee) return [`Interrupted after ${steps.length} steps, while throughput was still growing.`]
  const reason = [...steps, loaded].find((step) => step?.firstFailure)?.firstFailure
  const failures = reason ? [`Some transactions failed, the first with: ${reason}`] : []
  if (!knee) return failures
  const where = `${countText(knee.perSecond)} transactions per second with ${knee.clients} clients`
  return [
    ...failures,
    ...(down.length > 0 ? [`Signers that were down: ${down.join(', ')}.`] : []),
    saturated ? `Saturated at ${where}.` : `Not saturated at the client limit: ${where}.`,
    ...(loaded
      ? [
          `In an open loop at ${Math.round(100 * loaded.share)} % of that throughput: p50 ${msText(loaded.latencyMs.p50)}, p99 ${msText(loaded.latencyMs.p99)} (${Number(loaded.p99OfP50.toPrecision(3))} × p50).`,
        ]
      : []),
  ]
}

function commonCells({ latencyMs, fastShare, errors }: RampStep): (string | number)[] {
  return [msText(latencyMs.p50), msText(latencyMs.p99), `${Math.round(100 * fastShare)} %`, errors]
}

function growthText(before: RampStep | undefined, step: RampStep): string {
  if (!before || before.perSecond === 0) return ''
  const percent = Math.round(100 * (step.perSecond / before.perSecond - 1))
  return `${percent > 0 ? '+' : ''}${percent} %`
}
