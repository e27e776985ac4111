/** `musig verify order`: derives the order of a range offline from the signed arrival reports. */
import { Flags } from '@oclif/core'
import { orderVerdictText, withSignerNumbers } from '../../lib/inspect/verification/format-order-verdict.js'
import { verifyOrderFile } from '../../lib/inspect/verification/verify-order.js'
import { readOrderFile } from '../../lib/protocol/model/order-file.js'
import { loadCrypto } from '../../lib/system/crypto/load-crypto.js'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { fileArg, fileFlag } from '../../lib/tools/cli/path-flags.js'
import { nameOf, readJsonInput } from '../../lib/tools/cli/read-input.js'
import { verifiedManifest } from '../../lib/tools/cluster/load-and-verify-manifests.js'

export default class VerifyOrder extends MusigCommand {
  static override summary =
    'Derive the order of transactions offline from the signed arrival reports, using only the genesis manifest.'
  static override description =
    'Takes a file from tx export, of a cluster with fair order. Prints the order that follows from the signed reports, with the majority times, and marks duplicates. The file cannot prove that it omits no batch. Signs of a gap and contradictory reports are listed, but do not change the exit code. Exit code 1: the file is invalid. Exit code 2: it is malformed, or the cluster does not have fair order. See docs/reference/files.md.'
  static override examples = [
    '<%= config.bin %> tx export order.json && <%= config.bin %> verify order order.json',
    '<%= config.bin %> verify order order.json --manifest manifest.json --json',
    '<%= config.bin %> tx export - --last 3f2a91 --batches 1 | <%= config.bin %> verify order -',
  ]
  static override args = { file: fileArg({ description: 'The order file, - for stdin.', required: true }) }
  static override flags = {
    manifest: fileFlag({ description: 'The cluster’s genesis manifest (epoch 0).' }),
    bls: Flags.option({ description: 'The BLS implementation to verify with.', options: ['blst', 'noble'] as const })(),
    ...clusterFlag,
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(VerifyOrder)
    const file = readOrderFile(await readJsonInput(args.file), nameOf(args.file))
    const crypto = loadCrypto(flags.bls)
    const given = flags.manifest === undefined ? undefined : await readJsonInput(flags.manifest)
    const genesis = verifiedManifest(given, { home: this.home(flags), cluster: flags.cluster }, crypto.bls, 0)
    const verdict = verifyOrderFile(crypto, genesis, file)
    if (!verdict.valid) this.markCheckFailed()
    this.draw((options) => orderVerdictText(withSignerNumbers(verdict, genesis, file), options))
    return verdict
  }
}
