/** `musig cluster tls-certificate`: prints the TLS certificates and pins of signers' APIs. */
import { Flags } from '@oclif/core'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { signersFlag } from '../../lib/tools/cli/parse-node-names.js'
import { ClusterFolder } from '../../lib/tools/cluster/cluster-folder.js'
import { fetchTlsCertificates, type TlsCertificate } from '../../lib/tools/cluster/deployment/tls-certificates.js'

export default class ClusterTlsCertificate extends MusigCommand {
  static override summary = 'Print the TLS certificates and pins of the signers’ APIs, for curl or Prometheus.'
  static override description =
    'Fetches the certificate of each signer of a cluster that was added with “musig cluster connect”, and checks that its key is the one in the manifest. The output is a PEM file that programs can trust directly. See docs/reference/connections.md.'
  static override examples = [
    '<%= config.bin %> cluster tls-certificate --cluster bank > signers.pem',
    '<%= config.bin %> cluster tls-certificate --cluster bank --signers 0 --pin',
  ]
  static override flags = {
    signers: signersFlag({ description: 'The signers to ask, as in 0,3,5 (default: all).', helpValue: 'I,J' }),
    pin: Flags.boolean({ description: 'Print only the pins, as the value for curl --pinnedpubkey.' }),
    ...clusterFlag,
  }

  async run(): Promise<{ cluster: string; signers: TlsCertificate[] }> {
    const { flags } = await this.parse(ClusterTlsCertificate)
    const signers = await fetchTlsCertificates(new ClusterFolder(this.home(flags), flags.cluster), flags.signers)
    if (flags.pin) this.logVerbatim(signers.map(({ pin }) => pin).join(';'))
    else for (const signer of signers) this.show(signer)
    return { cluster: flags.cluster, signers }
  }

  private show({ index, name, url, pin, hosts, certificate }: TlsCertificate): void {
    if (hosts.length === 0)
      this.warn(
        `the certificate of signer ${index} has no host names, so Prometheus rejects it; upgrade that signer, or use its pin`,
      )
    this.logVerbatim(`# signer ${index} (${name}) at ${url}`)
    this.logVerbatim(`# hosts: ${hosts.join(', ')}`)
    this.logVerbatim(`# pin: ${pin}`)
    for (const line of certificate.trimEnd().split('\n')) this.logVerbatim(line)
  }
}
