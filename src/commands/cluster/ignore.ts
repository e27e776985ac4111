/** `musig cluster ignore`: tells an operator's own signers to ignore another one for a time. */
import { Flags } from '@oclif/core'
import { MusigError, unreachable } from '../../lib/base/errors.js'
import { excerpt } from '../../lib/base/normalize-user-input.js'
import { durationText, readDurationSeconds, timeText } from '../../lib/base/time.js'
import { MAX_IGNORE_SECONDS } from '../../lib/protocol/contract/backstop.js'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { signerOrNameArg, signersOrNameFlag } from '../../lib/tools/cli/parse-node-names.js'
import { fileFlag } from '../../lib/tools/cli/path-flags.js'
import { type IgnoreResult, ignoreSigner, type OrderOutcome } from '../../lib/tools/cluster/ignore-signer.js'

const DEFAULT_DURATION = '1h'

export default class ClusterIgnore extends MusigCommand {
  static override summary = 'Tell your own signers to ignore another signer for a time, without consensus.'
  static override description =
    'This needs the tolerance 1/3. A signer accepts the order only with its own token, keeps it across restarts and epochs, and skips it while no quorum is linked without the ignored signer. Exit code 1: a signer skips the order, or did not take it. See docs/operating/faults.md.'
  static override examples = [
    '<%= config.bin %> cluster ignore 3',
    '<%= config.bin %> cluster ignore bob --for 1d --at alice --token-file secrets/token --cluster bank',
    '<%= config.bin %> cluster ignore 3 --lift',
  ]
  static override args = {
    signer: signerOrNameArg({
      ignoreStdin: true,
      description: 'The number or name of the signer to ignore.',
      required: true,
    }),
  }
  static override flags = {
    for: Flags.string({
      description: `How long the order lasts, at most ${durationText(MAX_IGNORE_SECONDS)}. The default is ${DEFAULT_DURATION}.`,
      helpValue: 'DURATION',
      exclusive: ['lift'],
    }),
    lift: Flags.boolean({ description: 'End the order now.' }),
    at: signersOrNameFlag({
      description:
        'The number or name of your own signer. For several, repeat the flag or give a range, as in 0-2. The default is all other signers.',
      helpValue: 'SIGNER',
      multiple: true,
      multipleNonGreedy: true,
    }),
    // Without --at, a plain token would be sent to the signers of other operators.
    'token-file': fileFlag({
      description: 'The file with your signer’s own token, if the cluster is registered with another one.',
      dependsOn: ['at'],
    }),
    ...clusterFlag,
  }

  async run(): Promise<IgnoreResult> {
    const { args, flags } = await this.parse(ClusterIgnore)
    const result = await ignoreSigner({
      home: this.home(flags),
      cluster: flags.cluster,
      signer: args.signer,
      seconds: flags.lift ? 0 : readSeconds(flags.for ?? DEFAULT_DURATION),
      at: flags.at?.flat(),
      tokenFile: flags['token-file'],
    })
    for (const outcome of result.outcomes)
      this.log(`Signer ${outcome.at} ${describeOutcome(outcome, `signer ${result.signer} (${result.name})`)}`)
    if (result.outcomes.some(({ state }) => state === 'skipped' || state === 'failed')) this.markCheckFailed()
    return result
  }
}

function readSeconds(typed: string): number {
  const seconds = readDurationSeconds(typed) ?? 0
  if (seconds >= 1 && seconds <= MAX_IGNORE_SECONDS) return seconds
  throw new MusigError(
    'BAD_INPUT',
    `--for “${excerpt(typed)}” is not a duration from 1s to ${durationText(MAX_IGNORE_SECONDS)}; write one such as 30m, or use --lift`,
  )
}

function describeOutcome(outcome: OrderOutcome, target: string): string {
  switch (outcome.state) {
    case 'ignoring':
      return `ignores ${target} until ${timeText(outcome.until)}.`
    case 'skipped':
      return `keeps the order until ${timeText(outcome.until)}, but skips it while no quorum is linked without ${target}.`
    case 'lifted':
      return `has no order to ignore ${target} now.`
    case 'failed':
      return `did not confirm the order: ${outcome.error}`
    default:
      return unreachable(outcome)
  }
}
