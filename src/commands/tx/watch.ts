/** `musig tx watch`: prints every transaction when a signer executes it, until Ctrl-C. */
import { Flags } from '@oclif/core'
import { transactionLine } from '../../lib/inspect/report/format-transaction.js'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { printVerbatimNote } from '../../lib/tools/cli/terminal-output.js'
import { fromFlag, verifyFlag, verifySettingsOf } from '../../lib/tools/cli/transaction-flags.js'
import { withCluster } from '../../lib/tools/cluster/open-cluster-client.js'

export default class TxWatch extends MusigCommand {
  static override summary = 'Watch transactions as they are executed.'
  static override description =
    'Prints one line for each transaction until Ctrl-C or --limit. With --json, it prints objects that also have the sender, payload and time. If the signer stops or is cut off, the command resumes at another signer, unless --from names a node. Every transaction is printed exactly once, or a warning explains why not. A line ends with “not verified” unless a proof or other signers have confirmed its transaction. See docs/reference/clients.md.'
  static override examples = [
    '<%= config.bin %> tx watch',
    '<%= config.bin %> tx watch --json | jq .path',
    '<%= config.bin %> tx watch --limit 10',
    '<%= config.bin %> tx watch --key acct:alice --prefix doc: --json',
    '<%= config.bin %> tx watch --after start --fail-on-gap',
  ]
  static override flags = {
    limit: Flags.integer({ char: 'l', description: 'Exit after this many transactions.', min: 1, helpValue: 'N' }),
    after: Flags.string({
      description:
        'Resume after the transaction that had this cursor in the output of --json. “start” begins with the cluster’s first transaction.',
      helpValue: 'CURSOR',
    }),
    key: Flags.string({
      description: 'Print only transactions with this dependency key, or with another --key or --prefix.',
      multiple: true,
      multipleNonGreedy: true,
      helpValue: 'KEY',
    }),
    prefix: Flags.string({
      description: 'Print only transactions with a key that starts with this text, or with another --key or --prefix.',
      multiple: true,
      multipleNonGreedy: true,
      helpValue: 'TEXT',
    }),
    cursors: Flags.boolean({
      description:
        'While --key or --prefix skips transactions, print {"cursor":…} on standard output once a second, so that a watcher of a quiet key can resume. Without this flag, --json prints these lines on standard error, unless that is a terminal.',
    }),
    'fail-on-gap': Flags.boolean({
      description:
        'Fail if transactions may be missing, instead of warning and continuing. To rely on an archive node for what the other signers have pruned, name it with --from.',
    }),
    ...fromFlag,
    ...verifyFlag,
    ...clusterFlag,
  }

  async run(): Promise<void> {
    const { flags } = await this.parse(TxWatch)
    const { after, cluster, from, limit } = flags
    await this.interruptible((signal) =>
      withCluster({ home: this.home(flags), cluster, ...verifySettingsOf(flags) }, ({ client }) => {
        let [printed, hasGap] = [0, false]
        return new Promise<void>((resolve, reject) => {
          signal.addEventListener('abort', () => resolve())
          client
            .subscribe(
              (result) => {
                if (hasGap || (limit !== undefined && printed >= limit)) return
                printed++
                if (this.jsonEnabled()) this.logJsonLine(result)
                else
                  this.logVerbatim(
                    `${transactionLine(result)}${flags.verify && !result.verified ? ' · not verified' : ''}`,
                  )
                if (printed === limit) resolve()
              },
              {
                from,
                after,
                keys: flags.key,
                prefixes: flags.prefix,
                onCursor: (cursor) => {
                  if (hasGap || printed === limit) return
                  if (flags.cursors) this.logJsonLine({ cursor })
                  // Programs rely on every line of standard output being a transaction.
                  else if (this.jsonEnabled() && !process.stderr.isTTY) printVerbatimNote(JSON.stringify({ cursor }))
                },
                missed: (reason) => {
                  hasGap = flags['fail-on-gap']
                  if (hasGap) reject(reason)
                  else this.warn(reason.message)
                },
                warning: (problem) => (problem.code === 'BAD_INPUT' ? reject(problem) : this.warn(problem.message)),
              },
            )
            .then(() => hasGap || this.note('Watching; Ctrl-C ends it.'), reject)
        })
      }),
    )
  }
}
