/** Describes a prepared upgrade or repair to the operator. */
import { shorten } from '../../../base/bytes.js'
import { reasonOnOneLine } from '../../../base/sanitize-output.js'
import type { TimerExamples, TimerRehearsal } from '../../../node/execution/versions/rehearse-timers.js'
import { engineIn } from '../../../protocol/machines/state-machine-versions.js'
import type { PreparedStep } from './prepare-machine-step.js'
import type { Rehearsal, StateSummary } from './rehearse-machine-step.js'

const SHOWN_TIMERS = 10

/** Describes the fatal transactions of a step and its rehearsal, one line per item. */
export function preparationLines({ step, fatal, rehearsal }: PreparedStep): string[] {
  const lines = fatal.map(({ txId, reason }) => `Transaction ${txId} is fatal: ${reasonOnOneLine(reason)}`)
  if (!rehearsal) return lines
  const { before, after, migration, timers, receipts, ms } = rehearsal
  return [
    ...lines,
    `The rehearsal ${timers?.failed.count ? 'ended' : 'succeeded'} in ${ms} ms`,
    ...(after
      ? [`  before: ${stateText(before)}`, `  after:  ${stateText(after)}`, ...migrationLines(migration, step.machine)]
      : []),
    ...(timers ? timerLines(timers) : []),
    ...receipts.map(({ txId, receipt }) => `  ${txId.slice(0, 12)} gives ${shorten(JSON.stringify(receipt), 200)}`),
  ]
}

function migrationLines(migration: Rehearsal['migration'], machine: string): string[] {
  if (!migration) return ['  no migration runs']
  const { ms, changes } = migration
  const runs = engineIn(machine)
    ? `  the migration takes ${ms} ms`
    : `  two runs of the migration agree, and one takes ${ms} ms`
  if (!changes) return [runs]
  return [
    runs,
    `  values: ${changes.changed} changed, ${changes.added} added, ${changes.removed} removed`,
    ...changes.examples.map(({ key, before, after }) => `    ${key}: ${before ?? 'nothing'} → ${after ?? 'nothing'}`),
  ]
}

function timerLines({ pending, tried, failed, refused }: TimerRehearsal): string[] {
  const listed = ({ count, examples }: TimerExamples, verb: string) => [
    ...examples
      .slice(0, SHOWN_TIMERS)
      .map(({ name, reason }) => `    ${reasonOnOneLine(`“${name}” ${verb}: ${reason}`)}`),
    ...(count > SHOWN_TIMERS
      ? [`    and ${count - SHOWN_TIMERS} more; --json lists the first ${examples.length}`]
      : []),
  ]
  const refusals = refused.count > 0 ? `, ${refused.count} would be refused by onTimer` : ''
  return [
    `  timers: ${tried} of ${pending} tried${tried > 0 ? `, ${failed.count} would fail${refusals}` : ''}`,
    ...listed(failed, 'fails'),
    ...listed(refused, 'is refused'),
  ]
}

function stateText({ entries, digest }: StateSummary): string {
  return `${entries === null ? 'a snapshot' : `${entries} ${entries === 1 ? 'entry' : 'entries'}`}, digest ${digest}`
}
