/** `musig access credentials`: derives a token's credential for each signer. */
import { Flags } from '@oclif/core'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { passphraseFlag } from '../../lib/tools/cli/keyring-flag.js'
import { readPassphrase } from '../../lib/tools/cli/passphrase-prompt.js'
import { fileFlag } from '../../lib/tools/cli/path-flags.js'
import { namedClientKey } from '../../lib/tools/cluster/client-key.js'
import { ClusterFolder } from '../../lib/tools/cluster/cluster-folder.js'
import { type CredentialFile, writeCredentials } from '../../lib/tools/cluster/deployment/write-credentials.js'

export default class AccessCredentials extends MusigCommand {
  static override summary = 'Write a token’s credential for each signer, for curl or Prometheus.'
  static override description =
    'A credential is a fixed string for the header “Authorization: Bearer”. It has the rights of its token at one signer, which cannot use it at the others. The commands and the library derive credentials by themselves. This command contacts no signer. See docs/operating/network.md.'
  static override examples = ['<%= config.bin %> access credentials --token-file prometheus.token --cluster bank']
  static override flags = {
    'token-file': fileFlag({ description: 'The file with a token from “musig access add”.', required: true }),
    out: fileFlag({
      description: 'Write or replace PREFIX.0.credential and so on (default: the token file’s path without “.token”).',
      helpValue: 'PREFIX',
    }),
    as: Flags.string({
      description: 'For a token with the role “user”: the name of the client key that the credentials prove.',
      helpValue: 'CLIENT',
    }),
    ...passphraseFlag,
    ...clusterFlag,
  }

  async run(): Promise<{ cluster: string; signers: CredentialFile[] }> {
    const { flags } = await this.parse(AccessCredentials)
    const folder = new ClusterFolder(this.home(flags), flags.cluster)
    const user =
      flags.as === undefined
        ? undefined
        : await namedClientKey(this.home(flags), flags.as, (key) =>
            readPassphrase(flags['passphrase-file'], key, this.home(flags)),
          )
    const signers = await writeCredentials(folder, flags['token-file'], flags.out, user?.secretKey)
    this.table(
      ['signer', 'name', 'address', 'credential'],
      signers.map(({ index, name, url, file }) => [index, name, url, file]),
    )
    return { cluster: flags.cluster, signers }
  }
}
