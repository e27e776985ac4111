/**
 * `musig cluster provoke`: submits conflicting transactions, so that Byzantine signers misbehave.
 */
import { Args, Flags } from '@oclif/core'
import { utf8 } from '../../lib/base/bytes.js'
import { invariant, MusigError } from '../../lib/base/errors.js'
import {
  PROVOKE_SECONDS,
  type Provocation,
  type ProvokedSigner,
  provoke,
} from '../../lib/bench/provoke-byzantine-signers.js'
import { PROVABLE_STRATEGIES } from '../../lib/byzantine/when-attacks-leave-evidence.js'
import { clusterFlag, MusigCommand } from '../../lib/cli/base-command.js'
import { checkPayloadAfterKeys } from '../../lib/cli/key-taken-as-payload.js'
import { ClusterFolder, clusterFlagSuffix } from '../../lib/cluster/cluster-folder.js'
import { count } from '../../lib/inspect/drawing/terminal-formatting.js'
import { plainDraft } from '../../lib/machines/transaction-file-parser.js'

export default class ClusterProvoke extends MusigCommand {
  static override summary =
    'Submit conflicting transactions through several signers, so that Byzantine signers misbehave.'
  static override description =
    `Most attack strategies leave evidence only when signers receive conflicting batches in different orders. That rarely happens, because by default all clients submit through one signer. This command creates such conflicts until there is evidence against each Byzantine signer whose strategy can be proved (${PROVABLE_STRATEGIES.join(', ')}); some of these need more than four signers. Some strategies misbehave only in a recovery ballot. To force such a ballot, the command delays messages and drops the messages of one honest signer for some seconds, and then restores the links. The transactions that the command generates do not touch your data. The command works only on test clusters. Exit code 1: expected evidence did not appear in time.`
  static override examples = [
    '<%= config.bin %> cluster up -n 7 --byzantine 3:equivocate && <%= config.bin %> cluster provoke',
    `<%= config.bin %> cluster provoke '{"op":"add","counter":"apples","amount":1}' --deps counter:apples --cluster counters`,
  ]
  static override args = {
    payload: Args.string({
      ignoreStdin: true,
      description: 'The payload to submit repeatedly; needed only with your own state machine.',
    }),
  }
  static override flags = {
    deps: Flags.string({
      description: 'The dependency keys of the payload.',
      multiple: true,
      multipleNonGreedy: true,
      delimiter: ',',
      helpValue: 'K,K…',
    }),
    seconds: Flags.integer({
      description: `The time limit in seconds (default: ${PROVOKE_SECONDS.untilEvidence}, or ${PROVOKE_SECONDS.withoutEvidence} if no signer has an attack strategy that leaves evidence).`,
      min: 1,
      max: 3600,
      helpValue: 'S',
    }),
    ...clusterFlag,
  }

  async run(): Promise<Provocation> {
    const { args, flags } = await this.parse(ClusterProvoke)
    const { cluster, deps, seconds } = flags
    if ((args.payload === undefined) !== (deps === undefined))
      throw new MusigError('BAD_INPUT', 'give both a payload and --deps, or neither for the built-in transactions')
    const draft = deps && plainDraft(deps, utf8(args.payload ?? ''))
    const home = this.home(flags)
    const folder = new ClusterFolder(home, cluster)
    checkPayloadAfterKeys(this.argv, args.payload, () => folder.manifest(folder.read()).machine)
    const result = await this.interruptible(async (signal) => {
      let provoked: Provocation | undefined
      const run = async (report: (detail: string) => void): Promise<void> => {
        const onProgress = (submitted: number): void => report(`${submitted} submitted`)
        provoked = await provoke({ home, cluster, seconds, draft, signal, onProgress })
      }
      await this.steps([{ title: 'Submit conflicting transactions', run }])
      signal.throwIfAborted()
      invariant(provoked, 'the step has run')
      return provoked
    })
    if (result.byzantine.some(({ provable, proved }) => provable && !proved)) this.markCheckFailed()
    this.show(result, cluster)
    return result
  }

  private show({ submitted, seconds, byzantine, interrupted }: Provocation, cluster: string): void {
    this.log(`Submitted ${count(submitted, 'conflicting transaction')} in ${seconds} s.`)
    if (interrupted.length > 0)
      this.log(
        `To force a recovery, messages of these honest signers were dropped, so they may be reported as late: ${interrupted.join(', ')}.`,
      )
    if (byzantine.length === 0) this.log('No signer of this cluster was started with --byzantine.')
    for (const one of byzantine) this.log(`Signer ${one.signer} (${one.strategy}): ${outcomeText(one)}.`)
    this.log(`Next: musig inspect faults${clusterFlagSuffix(cluster)}`)
  }
}

function outcomeText({ strategy, provable, proved }: ProvokedSigner): string {
  if (proved) return 'provably faulty; the evidence was verified'
  if (provable) return 'no evidence appeared in time; check musig cluster status, or try again with more --seconds'
  return PROVABLE_STRATEGIES.includes(strategy)
    ? 'no evidence; this strategy leaves evidence only in a cluster with more signers'
    : 'no evidence; in this cluster the strategy usually leads to suspicion at most'
}
