/** `musig explorer`: shows a running cluster in the browser. */
import { once } from 'node:events'
import { Flags } from '@oclif/core'
import { loadCrypto } from '../lib/system/crypto/load-crypto.js'
import { clusterFlag, MusigCommand } from '../lib/tools/cli/base-command.js'
import { fileFlag } from '../lib/tools/cli/path-flags.js'
import { writeOutput } from '../lib/tools/cli/write-output-file.js'
import { withCluster } from '../lib/tools/cluster/open-cluster-client.js'
import { ClusterInspector } from '../lib/tools/explorer/cluster-data-source.js'
import { Explorer } from '../lib/tools/explorer/explorer-server.js'
import { playPage, recordedPage } from '../lib/tools/explorer/playground-page.js'
import { recordCluster } from '../lib/tools/explorer/record-transactions-for-replay.js'

export default class ExplorerCommand extends MusigCommand {
  static override summary =
    'Show a running cluster in the browser: its signers, its data, and why each transaction has its position.'
  static override description =
    'Serves web pages on this machine until you press Ctrl-C: an overview of the cluster, its transactions with their diagrams, the stored keys and tables, and each signer with the findings against it. The printed address has a secret, without which other users of this machine see nothing. The pages can also change the cluster, for example by killing a signer. See docs/building/testing.md.'
  static override examples = [
    '<%= config.bin %> explorer',
    '<%= config.bin %> explorer --no-open --port 8080',
    '<%= config.bin %> explorer --play',
    '<%= config.bin %> explorer --out musig.html',
    '<%= config.bin %> explorer --out yesterday.html --last 10',
  ]
  static override flags = {
    port: Flags.integer({
      description: 'Port to listen on (default: 4470, or a free port).',
      min: 1,
      max: 65_535,
      helpValue: 'PORT',
    }),
    play: Flags.boolean({
      description: 'Open the play page, an interactive simulation that runs in the browser and needs no cluster.',
    }),
    out: fileFlag({
      description:
        'Write the play page to this file, or to stdout with -. The file is self-contained and needs no server.',
    }),
    last: Flags.integer({
      description: 'With --out: write a recording of the last N transactions of the cluster instead of the simulation.',
      min: 1,
      max: 50,
      dependsOn: ['out'],
      helpValue: 'N',
    }),
    open: Flags.boolean({ description: 'Open the page in the browser.', default: true, allowNo: true }),
    ...clusterFlag,
  }

  async run(): Promise<void> {
    const { flags } = await this.parse(ExplorerCommand)
    if (flags.out !== undefined) {
      const location = { home: this.home(flags), cluster: flags.cluster }
      const { last } = flags
      const page =
        last === undefined
          ? playPage()
          : recordedPage(
              await withCluster(location, (connection) =>
                recordCluster(flags.cluster, new ClusterInspector(location, connection, loadCrypto()), last),
              ),
            )
      writeOutput(flags.out, page)
      if (this.jsonEnabled()) this.logJsonLine({ file: flags.out })
      else if (flags.out !== '-') this.note(`The page is in ${flags.out}. Open it in a browser, or share the file.`)
      return
    }
    const explorer = new Explorer({ home: this.home(flags), cluster: flags.cluster }, loadCrypto())
    await this.interruptible(async (signal) => {
      const url = flags.play ? `${await explorer.listenToPlay(flags.port)}play` : await explorer.listen(flags.port)
      if (this.jsonEnabled()) this.logJsonLine({ url })
      else this.log(url)
      this.note('Press Ctrl-C to stop.')
      if (flags.open) await explorer.show(url)
      if (!signal.aborted) await once(signal, 'abort')
    }).finally(() => explorer.close())
  }
}
