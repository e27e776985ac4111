/** `musig tx export`: writes a range of executed batches to a file for `musig verify order`. */
import { Flags } from '@oclif/core'
import { MusigError } from '../../lib/base/errors.js'
import { idPrefix } from '../../lib/base/normalize-user-input.js'
import { jsonText } from '../../lib/base/sanitize-output.js'
import { assertFairOrder, DEFAULT_RANGE_BATCHES, ORDER_FILE_LIMITS } from '../../lib/protocol/model/order-file.js'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { fileArg } from '../../lib/tools/cli/path-flags.js'
import { fromFlag } from '../../lib/tools/cli/transaction-flags.js'
import { withCluster } from '../../lib/tools/cluster/open-cluster-client.js'

export default class TxExport extends MusigCommand {
  static override summary =
    'Write a range of executed batches with their signed arrival reports to a file, for verify order.'
  static override description =
    'Needs a cluster with fair order. The range is part of one node’s execution order, by default its latest batches. The file holds the batches, their certificates and the reconfigurations since the genesis manifest, and has at most 1,000 batches and 64 MiB. A batch can be exported until the nodes prune it. This command does not verify the file. See docs/operating/fair-order.md.'
  static override examples = [
    '<%= config.bin %> tx export order.json && <%= config.bin %> verify order order.json',
    '<%= config.bin %> tx export order.json --first 3f2a91 --last 7c2fdc',
    '<%= config.bin %> tx export order.json --last 3f2a91 --batches 1 --from 2',
  ]
  static override args = { file: fileArg({ description: 'The file to write, - for stdout.', required: true }) }
  static override flags = {
    first: Flags.string({
      description: 'Begin with this batch, or with the batch of this transaction.',
      helpValue: 'ID',
    }),
    last: Flags.string({ description: 'End with this batch, or with the batch of this transaction.', helpValue: 'ID' }),
    batches: Flags.integer({
      description: `The number of batches, unless --first and --last are both given (default: ${DEFAULT_RANGE_BATCHES}).`,
      helpValue: 'N',
      min: 1,
      max: ORDER_FILE_LIMITS.batches,
    }),
    ...fromFlag,
    ...clusterFlag,
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(TxExport)
    const { batches, cluster, from } = flags
    const [first, last] = [flags.first, flags.last].map((id) =>
      id === undefined ? id : idPrefix(id, 'batch or transaction'),
    )
    if (first !== undefined && last !== undefined && batches !== undefined)
      throw new MusigError('BAD_INPUT', '--first and --last determine the range; leave out --batches or one of them')
    const { file, isCutByPruning } = await withCluster({ home: this.home(flags), cluster }, ({ client, manifest }) => {
      assertFairOrder(manifest)
      return client.exportOrder({ first, last, batches }, { from })
    })
    const count = file.epochs.reduce((sum, epoch) => sum + epoch.batches.length, 0)
    if (isCutByPruning)
      this.warn(
        `the node has pruned the earlier batches, so the file has only ${count}; for more, query an archive node (--archive)`,
      )
    this.saveDocument(`order of ${count} ${count === 1 ? 'batch' : 'batches'}`, args.file, `${jsonText(file)}\n`)
    return args.file === '-' ? file : { file: args.file, batches: count, isCutByPruning }
  }
}
