/** Describes a dry run and an exception to a developer. */
import { shorten } from '../../../base/bytes.js'
import { reasonLines } from '../../../base/sanitize-output.js'
import type { DryRunResponse, MachineException } from '../../../protocol/contract/dry-run.js'
import { describeBudgets } from '../../../protocol/machines/sandbox-budgets.js'

/** `--json` has the whole values. */
const VALUE_CHARACTERS = 200

export function dryRunLines(trial: DryRunResponse): string[] {
  const { receipt, changes, undeclaredKey, exception, budget, deps, log } = trial
  const show = (value: unknown) => shorten(JSON.stringify(value ?? undefined) ?? 'nothing', VALUE_CHARACTERS)
  const asText = (value: unknown) => (typeof value === 'string' ? value : show(value))
  return [
    'Dry run on the state of one signer; nothing was ordered or verified.',
    ...(Array.isArray(deps) ? [`Keys: ${deps.map(asText).join(', ')}`] : []),
    ...(receipt.ok ? [`Succeeds with ${show(receipt.result)}`] : labelled('Fails: ', receipt.reason)),
    ...(undeclaredKey === null ? [] : [`Undeclared key: ${undeclaredKey} (add it to --deps, or use --deps auto)`]),
    ...(exception ? exceptionLines(exception) : []),
    ...(Array.isArray(log) ? ['Log:', ...log.map((line) => `  ${asText(line)}`)] : []),
    changes.length === 0 ? 'Changes: none' : 'Changes:',
    ...changes.map(({ key, before, after }) => `  ${key}: ${show(before)} → ${show(after)}`),
    ...(budget ? [`Used:   ${describeBudgets(budget.used)}`, `Budget: ${describeBudgets(budget.limit)}`] : []),
  ]
}

export function exceptionLines({ message, frames }: MachineException): string[] {
  return [...labelled('Exception: ', message), ...frames.map((frame) => `    at ${frame}`)]
}

function labelled(label: string, reason: string): string[] {
  return reasonLines(reason).map((line, i) => (i === 0 ? label : ' '.repeat(label.length)) + line)
}
