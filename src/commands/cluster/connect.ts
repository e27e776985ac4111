/** `musig cluster connect`: registers a remote cluster, whose signers other operators run. */
import { Args } from '@oclif/core'
import { loadCrypto } from '../../lib/system/crypto/load-crypto.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { fileFlag } from '../../lib/tools/cli/path-flags.js'
import { registerRemoteCluster } from '../../lib/tools/cluster/deployment/register-remote-cluster.js'

export default class ClusterConnect extends MusigCommand {
  static override summary = 'Register a remote cluster, whose signers run on other machines.'
  static override description =
    'Afterwards, “--cluster NAME” selects this cluster in every command that queries signers or submits transactions. Only the signer keys in the manifest are trusted. “musig cluster status” keeps the registration up to date when signers join, leave or move. See docs/operating/network.md.'
  static override examples = [
    '<%= config.bin %> cluster connect bank --manifest manifest.json --addresses api.json --token-file alice.token',
  ]
  static override args = {
    name: Args.string({ ignoreStdin: true, description: 'The local name for the cluster.', required: true }),
  }
  static override flags = {
    manifest: fileFlag({ description: 'The cluster’s manifest.', required: true }),
    addresses: fileFlag({
      description: 'The addresses of the signers’ APIs: [{"index": 0, "url": "https://a.example:7443"}, …].',
      required: true,
    }),
    'token-file': fileFlag({
      description: 'The file (mode 0600) with the token that an operator gave you.',
      required: true,
    }),
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(ClusterConnect)
    const { manifest, addresses, 'token-file': tokenFile } = flags
    const { id, n } = await registerRemoteCluster(
      this.home(flags),
      args.name,
      { manifest, addresses, tokenFile },
      loadCrypto().bls,
    )
    this.log(`Connected to “${args.name}”, ${n} signers. Next: musig cluster status --cluster ${args.name}`)
    return { cluster: args.name, id, n }
  }
}
