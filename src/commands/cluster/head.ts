/** `musig cluster head`: prints the full head of the history with the date, for an auditor. */
import { fetchFullHead } from '../../lib/tools/audit/cluster-head.js'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'

export default class ClusterHead extends MusigCommand {
  static override summary = 'Print the date and the full head of the history, for an auditor’s records.'
  static override description =
    'The head is the one that a majority of the signers report. It covers the epochs that have ended, and not the open one. Keep the line where the keepers of the history cannot change it. “musig verify history” accepts the whole line as --head and as --from. The date is this machine’s, in UTC. See docs/operating/backups.md.'
  static override examples = ['<%= config.bin %> cluster head --cluster bank > head.txt']
  static override flags = clusterFlag

  async run(): Promise<{ cluster: string; date: string; fullHead: string }> {
    const { flags } = await this.parse(ClusterHead)
    const fullHead = await fetchFullHead({ home: this.home(flags), cluster: flags.cluster })
    const date = new Date().toISOString().replace(/\.\d+Z$/, 'Z')
    this.logVerbatim(`${date} ${fullHead}`)
    return { cluster: flags.cluster, date, fullHead }
  }
}
