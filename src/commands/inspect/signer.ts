/**
 * `musig inspect signer`: shows what a signer reports about itself and what other nodes report
 * about it.
 */

import { type SignerData, signerText } from '../../lib/inspect/faults/format-signer-report.js'
import { loadCrypto } from '../../lib/system/crypto/load-crypto.js'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { signerArg } from '../../lib/tools/cli/parse-node-names.js'
import { clusterFlagSuffix } from '../../lib/tools/cluster/cluster-folder.js'
import { withCluster } from '../../lib/tools/cluster/open-cluster-client.js'
import { ClusterInspector } from '../../lib/tools/explorer/cluster-data-source.js'

export default class InspectSigner extends MusigCommand {
  static override summary =
    'Show one signer: its public keys, votes cast and missed, latencies, and proven or suspected faults.'
  static override description =
    'Shows what the signer reports about itself, how many of the other nodes’ recent certificates contain its signature, and the faults that musig inspect faults lists for it. A certificate needs only a quorum, so a correct signer may be missing from some certificates. Exit code 1: the signer is provably faulty. See docs/operating/faults.md.'
  static override examples = ['<%= config.bin %> inspect signer 3', '<%= config.bin %> inspect signer 3 --json']
  static override args = {
    index: signerArg({ ignoreStdin: true, description: 'The number of the signer.', required: true }),
  }
  static override flags = { ...clusterFlag }

  async run(): Promise<SignerData> {
    const { args, flags } = await this.parse(InspectSigner)
    const clusterLocation = { home: this.home(flags), cluster: flags.cluster }
    const data = await withCluster(clusterLocation, (connection) =>
      new ClusterInspector(clusterLocation, connection, loadCrypto()).signer(args.index),
    )
    if (data.faults.evidence.length > 0) this.markCheckFailed()
    this.draw((options) => signerText(data, options, clusterFlagSuffix(flags.cluster)))
    return data
  }
}
