/** `musig peer start`: runs one peer in the foreground, with its log on stdout. */

import { Flags } from '@oclif/core'
import { runPeer } from '../../lib/node/peer/run-peer-until-shutdown.js'
import { LOG_LEVELS } from '../../lib/node/process/process-lifecycle.js'
import { SIGNER_SETTINGS } from '../../lib/node/replica/signer-settings.js'
import { checkSinks } from '../../lib/node/replica/sinks/sink-flag-parser.js'
import { databasePath } from '../../lib/node/storage/store-folder.js'
import { LIMITS } from '../../lib/protocol/model/protocol-limits.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { becomeOwnerOf } from '../../lib/tools/cli/become-owner.js'
import { flagsOf, settingsFromFlags } from '../../lib/tools/cli/flags-from-table.js'
import { signersFlag } from '../../lib/tools/cli/parse-node-names.js'
import { fileFlag, folderFlag } from '../../lib/tools/cli/path-flags.js'
import { sinkFlag } from '../../lib/tools/cli/transaction-sink-flag.js'

/** The settings that a peer shares with a signer. */
const MACHINE_SETTINGS = { machineWorkers: SIGNER_SETTINGS.machineWorkers, machineFiles: SIGNER_SETTINGS.machineFiles }
const API_SETTINGS = { apiListen: SIGNER_SETTINGS.apiListen, webCertificate: SIGNER_SETTINGS.webCertificate }

export default class PeerStart extends MusigCommand {
  static override summary =
    'Run one peer in the foreground: a node that follows the signers and serves reads, but does not vote.'
  static override description =
    'The peer verifies every certificate itself, executes transactions in the signers’ order and serves the same reads as a signer. It does not accept transactions; submit those to a signer. With an empty store it fetches the whole history, or a snapshot with --from-snapshot; otherwise it resumes from its store. See docs/reference/command-details.md.'
  static override examples = [
    '<%= config.bin %> peer start --manifest manifest.json --addresses addresses.json --store peer --api http://127.0.0.1:7100',
    '<%= config.bin %> peer start --manifest manifest.json --addresses addresses.json --store peer --api http://127.0.0.1:7100 --confirm 2 --follow 0,3,5',
    '<%= config.bin %> peer start --manifest manifest.json --addresses addresses.json --store peer --api http://127.0.0.1:7100 --sink postgres://app@localhost/app --sink jsonl:executed.jsonl',
    '<%= config.bin %> peer start --manifest manifest.json --addresses addresses.json --store peer --api http://127.0.0.1:7100 --from-snapshot',
  ]
  // The command has no --json flag, because its log is already JSON.
  static override enableJsonFlag = false
  static override flags = {
    manifest: fileFlag({ description: 'The cluster’s manifest.', required: true }),
    addresses: fileFlag({
      description:
        'The file with the signers’ advertised addresses: [{"index": 0, "url": "http://127.0.0.1:7000"}, …]. Use wss://HOST:PORT between hosts.',
      required: true,
    }),
    store: folderFlag({
      description: 'The folder for the peer’s records and key. It is created if it does not exist.',
      required: true,
    }),
    api: Flags.string({
      description:
        'The address of the peer’s API: http://127.0.0.1:PORT for programs on this host, or https://HOST:PORT for other hosts.',
      required: true,
      helpValue: 'URL',
    }),
    'token-file': fileFlag({
      description:
        'The file (mode 0600) with the token that readers of this peer need. A signer on this host without TLS admits a peer that has its token. Required with an https:// API (default: a new token, in the file “token” in the store; none in a cluster that 0.10.0 or an earlier release created).',
    }),
    access: fileFlag({
      description: 'With an https:// API: the file with further tokens; see “musig access add --help”.',
    }),
    ...flagsOf(API_SETTINGS),
    key: fileFlag({
      description: 'The peer’s key, as “musig deploy --peer” writes it (default: peer-key.json in the store).',
    }),
    confirm: Flags.integer({
      description:
        'Execute a batch only after K signers have confirmed it by reporting the same log up to that batch. With 0, the batch’s certificate is enough. K must not exceed the quorum of the first or of the current signers (default: one more than may be Byzantine among the signers in the addresses file, but at most the first quorum).',
      min: 0,
      max: LIMITS.signers,
      helpValue: 'K',
    }),
    follow: signersFlag({
      description:
        'The indexes of the signers to follow, as in 0,3,5 (default: all). If the peer needs a snapshot, it first asks the first signer in this list. More of these signers than may be Byzantine, and at least two, must confirm it.',
      helpValue: 'I,J',
    }),
    'from-snapshot': Flags.boolean({
      description:
        'If the store is empty, start from a snapshot of the signers’ state instead of the whole history. The peer uses the snapshot only after f + 1 signers have confirmed it, where f is the number of Byzantine signers that the cluster tolerates. Required if all signers prune their history with --snapshot-every.',
    }),
    archive: Flags.boolean({
      description: 'Keep the whole history, although the manifest has a retention period.',
    }),
    ...sinkFlag,
    ...flagsOf(MACHINE_SETTINGS),
    genesis: fileFlag({
      description:
        'The genesis state, if the manifest has one (default: genesis.jsonl beside the manifest). It is read only at the first start with an empty store. With --from-snapshot, the peer does not need it.',
    }),
    'log-level': Flags.option({
      options: LOG_LEVELS,
      description: 'The lowest severity that is logged.',
      default: 'info' as const,
    })(),
    bls: Flags.option({
      options: ['blst', 'noble'] as const,
      description: 'The BLS implementation that verifies signatures (default: blst, if it can be loaded).',
    })(),
  }

  async run(): Promise<void> {
    const { flags } = await this.parse(PeerStart)
    const { machineWorkers, machineFiles = [] } = settingsFromFlags(MACHINE_SETTINGS, flags)
    // Files and folders of the store must be readable by their owner only.
    process.umask(0o077)
    const { manifest, addresses, store, api, confirm, follow = null, sink: sinks = [] } = flags
    const { 'from-snapshot': fromSnapshot, archive, genesis = null } = flags
    becomeOwnerOf(databasePath(store))
    await checkSinks(sinks)
    const peer = {
      manifest,
      addresses,
      store,
      api,
      confirm,
      follow,
      fromSnapshot,
      machineFile: null,
      machineWorkers: machineWorkers ?? null,
      name: null,
      sinks,
      key: flags.key,
      tokenFile: flags['token-file'],
      access: flags.access,
      ...settingsFromFlags(API_SETTINGS, flags),
    }
    process.exit(
      await runPeer({ ...peer, machineFiles, archive, genesis }, { logLevel: flags['log-level'], bls: flags.bls }),
    )
  }
}
