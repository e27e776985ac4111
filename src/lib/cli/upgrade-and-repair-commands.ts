/** What the commands that upgrade or repair a state machine share: flags, output and `run`. */
import { Flags } from '@oclif/core'
import { shorten } from '../base/bytes.js'
import { changeLocalStateMachine, type MachineChange } from '../cluster/reconfiguration/change-local-state-machine.js'
import type { PreparedStep } from '../cluster/reconfiguration/prepare-machine-step.js'
import type { StateSummary } from '../cluster/reconfiguration/rehearse-machine-step.js'
import { clusterFlag, MusigCommand } from './base-command.js'
import { fileArg } from './path-flags.js'

export const skipRehearsalFlag = {
  'skip-rehearsal': Flags.boolean({
    description:
      'Do not rehearse the change on a copy of the state. If the new state machine then fails, the cluster halts until it is repaired.',
  }),
}

export const executionTimeoutFlag = {
  timeout: Flags.integer({
    description: 'How long to wait until the signers have executed an upgrade or repair, in milliseconds.',
    default: 600_000,
    min: 1,
    max: 86_400_000,
    helpValue: 'MS',
  }),
}

/** Describes the fatal transactions of a step and its rehearsal, one line per item. */
export function preparationLines({ fatal, rehearsal }: PreparedStep): string[] {
  const lines = fatal.map(({ txId, reason }) => `Transaction ${txId} is fatal: ${reason}`)
  if (!rehearsal) return lines
  const { before, after, receipts, ms } = rehearsal
  return [
    ...lines,
    `The rehearsal succeeded in ${ms} ms`,
    ...(after ? [`  before: ${stateText(before)}`, `  after:  ${stateText(after)}`] : []),
    ...receipts.map(({ txId, receipt }) => `  ${txId.slice(0, 12)} gives ${shorten(JSON.stringify(receipt), 200)}`),
  ]
}

function stateText({ entries, digest }: StateSummary): string {
  return `${entries === null ? 'a snapshot' : `${entries} ${entries === 1 ? 'entry' : 'entries'}`}, digest ${digest}`
}

/** The base of `machine upgrade` and `machine repair`. */
export abstract class ChangeMachineCommand extends MusigCommand {
  static override args = {
    file: fileArg({ description: 'The new state machine’s JavaScript module or executable.', required: true }),
  }
  static override flags = {
    'dry-run': Flags.boolean({ description: 'Stop after the rehearsal, without installing or ordering anything.' }),
    ...skipRehearsalFlag,
    force: Flags.boolean({
      description:
        'Order the step even if nodes run an earlier release or lack the file, or too few signers can vote. Such nodes stop at the step.',
    }),
    ...executionTimeoutFlag,
    ...clusterFlag,
  }

  protected async change(type: 'upgrade' | 'repair'): Promise<MachineChange> {
    const { args, flags } = await this.parse(ChangeMachineCommand)
    const change = await this.interruptible((signal) =>
      changeLocalStateMachine(this.home(flags), flags.cluster, {
        ...{ type, file: args.file, signal, force: flags.force, timeoutMs: flags.timeout },
        dryRun: flags['dry-run'],
        skipRehearsal: flags['skip-rehearsal'],
        warn: (line) => this.warn(line),
        progress: (line) => (this.jsonEnabled() ? undefined : this.note(line)),
        onPrepared: (prepared) => {
          for (const line of preparationLines(prepared)) this.log(line)
        },
      }),
    )
    const { cluster, machine, epoch } = change
    this.log(
      epoch === null ? 'Nothing was ordered (--dry-run).' : `Since epoch ${epoch}, “${cluster}” runs ${machine}.`,
    )
    return change
  }
}
