/** `musig tx show`: shows one transaction, and can write its proof or certificate to a file. */
import { Args } from '@oclif/core'
import { MusigError } from '../../lib/base/errors.js'
import { idPrefix } from '../../lib/base/normalize-user-input.js'
import { jsonText } from '../../lib/base/sanitize-output.js'
import { transactionText, withThresholds } from '../../lib/inspect/report/format-transaction.js'
import { proofFileText } from '../../lib/protocol/results/proof-file.js'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { fileFlag } from '../../lib/tools/cli/path-flags.js'
import { fromFlag, verifyFlag, verifySettingsOf } from '../../lib/tools/cli/transaction-flags.js'
import { withCluster } from '../../lib/tools/cluster/open-cluster-client.js'
import { fetchOldCertificate } from '../../lib/tools/cluster/submission/fetch-old-certificate.js'

export default class TxShow extends MusigCommand {
  static override summary =
    'Show a transaction: its sender, payload and time, its position in the order, its score, and its result.'
  static override description =
    'The id may be shortened to six or more characters. The command shows the current status and does not wait for execution. A rejected (invalid) transaction is known only to the signer that rejected it. The sender, payload and time are known until the signers prune the batch. See docs/guide.md.'
  static override examples = [
    '<%= config.bin %> tx show 3f2a91',
    '<%= config.bin %> tx show 3f2a91 --json',
    '<%= config.bin %> tx show 3f2a91 --proof proof.json && <%= config.bin %> verify proof proof.json',
    '<%= config.bin %> tx show 3f2a91 --certificate certificate.json && <%= config.bin %> verify cert certificate.json',
  ]
  static override args = {
    id: Args.string({
      ignoreStdin: true,
      description: 'The transaction’s id, or a prefix of it.',
      required: true,
    }),
  }
  static override flags = {
    proof: fileFlag({
      description:
        'Write a proof of the transaction’s position and receipt to this file, - for stdout. It can be obtained until the signers prune the batch, and verifies for ever.',
    }),
    certificate: fileFlag({
      description:
        'Write the certificate of the transaction’s batch to this file, - for stdout. An archive node supplies it even after the others have pruned the batch.',
    }),
    ...fromFlag,
    ...verifyFlag,
    ...clusterFlag,
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(TxShow)
    const id = idPrefix(args.id, 'transaction')
    const { cluster, from } = flags
    if (flags.proof !== undefined && flags.proof === flags.certificate)
      throw new MusigError('BAD_INPUT', `--proof and --certificate both name ${flags.proof}; give two different files`)
    const location = { home: this.home(flags), cluster, ...verifySettingsOf(flags) }
    const found = await withCluster(location, async ({ client, numbering }) => {
      const result = withThresholds(await client.show(id, { from }), numbering.manifestOf(0))
      const { txId } = result
      return {
        result,
        certificate: flags.certificate === undefined ? undefined : await client.certificate(txId, { from }),
        proof:
          flags.proof === undefined
            ? undefined
            : await client.proveTransaction(numbering.manifestOf(0), txId, { from }),
      }
    }).catch(async (error: unknown) => {
      const isUnconfirmed = error instanceof MusigError && error.code === 'TIMED_OUT'
      const wantsOnlyCertificate = flags.certificate !== undefined && flags.proof === undefined
      const old = isUnconfirmed && wantsOnlyCertificate && (await fetchOldCertificate(location, id, from))
      if (!old) throw error
      return old
    })
    const { certificate } = found
    if (certificate)
      this.saveDocument('certificate', flags.certificate, `${jsonText({ schema: 1, ...certificate }, 2)}\n`)
    if (!('result' in found)) {
      const { txId, batchId } = found
      this.warn(
        `the certificate proves that ${txId} is in a committed batch, but too few signers confirm its result; a history gives that with: musig verify history DIR --tx ${id}`,
      )
      return { txId, status: 'committed', batchId, ...(flags.certificate === '-' && { certificate }) }
    }
    const { result, proof } = found
    if (proof) this.saveDocument('proof', flags.proof, proofFileText(proof))
    if (proof?.type === 'receipt' && proof.receipt === null)
      this.warn('this transaction has no keys, so its proof shows only that it was ordered, and not its receipt')
    if (flags.certificate === '-') return { ...result, certificate }
    if (flags.proof === '-') return { ...result, proof }
    this.draw((options) => transactionText(result, options))
    return result
  }
}
