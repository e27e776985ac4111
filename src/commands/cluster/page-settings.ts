/** `musig cluster page-settings`: writes the manifest and the addresses that a web page needs. */

import { writeFile } from 'node:fs/promises'
import { MusigError, reasonOf } from '../../lib/base/errors.js'
import { type PageSettings, pageSettingsOf } from '../../lib/client/page-settings.js'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { fileFlag } from '../../lib/tools/cli/path-flags.js'
import { ClusterFolder } from '../../lib/tools/cluster/cluster-folder.js'

export default class ClusterPageSettings extends MusigCommand {
  static override summary = 'Write the manifest and the signers’ addresses into one file for a web page.'
  static override description =
    'The file holds no secret, so ship it with the page. The page creates its client with “new Client({ addresses, manifest: readManifest(manifest), … })”. A page finds signers that join or move later, as long as it reaches one of these. A server can call “pageSettingsOf” instead. See docs/operating/deployment.md.'
  static override examples = ['<%= config.bin %> cluster page-settings --cluster bank --out public/settings.json']
  static override flags = {
    out: fileFlag({ description: 'The file to write or replace.', default: 'page-settings.json' }),
    ...clusterFlag,
  }

  async run(): Promise<PageSettings & { file: string }> {
    const { flags } = await this.parse(ClusterPageSettings)
    const folder = new ClusterFolder(this.home(flags), flags.cluster)
    // The error for an unknown cluster names the clusters that exist.
    folder.read()
    const settings = pageSettingsOf(folder.file)
    // The file is not private, because a web server may run as another user.
    await writeFile(flags.out, `${JSON.stringify(settings, null, 2)}\n`).catch((cause: unknown) => {
      throw new MusigError('BAD_INPUT', `cannot write ${flags.out}: ${reasonOf(cause)}`, { cause })
    })
    this.log(`Written: ${flags.out}, with the manifest and ${settings.addresses.length} addresses.`)
    this.log('Next, in the page: new Client({ addresses, manifest: readManifest(manifest), … })')
    return { ...settings, file: flags.out }
  }
}
