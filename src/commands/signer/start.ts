/** `musig signer start`: runs signers in the foreground, with their log on stdout. */

import { Flags } from '@oclif/core'
import { MusigError } from '../../lib/base/errors.js'
import { MusigCommand } from '../../lib/cli/base-command.js'
import { NO_VALUE, withOptionalValue } from '../../lib/cli/flags-with-optional-values.js'
import { machineWorkersFlag } from '../../lib/cli/machine-workers-flag.js'
import { fileFlag, folderFlag } from '../../lib/cli/path-flags.js'
import { machineFilesFlag } from '../../lib/cli/state-machine-flag.js'
import { sinkFlag } from '../../lib/cli/transaction-sink-flag.js'
import { LIMITS } from '../../lib/core/model/protocol-limits.js'
import { MAX_SNAPSHOT_EVERY } from '../../lib/node/process/common-signer-and-cluster-settings.js'
import { LOG_LEVELS } from '../../lib/node/process/process-lifecycle.js'
import { runSigners } from '../../lib/node/signer/run-signers-until-shutdown.js'
import { readConfigs, type SignerConfig } from '../../lib/node/signer/signer-config.js'
import { checkSinks } from '../../lib/replica/sinks/sink-flag-parser.js'

const REQUIRED_FLAGS = ['manifest', 'key', 'store', 'addresses', 'token-file'] as const
const OPTIONAL_FLAGS = [
  'api',
  'listen',
  'api-listen',
  'access',
  'web-certificate',
  'genesis',
  'approvals',
  'history',
] as const

export default class SignerStart extends MusigCommand {
  static override summary =
    'Run one signer in the foreground. “cluster up” and every deployment start signers this way.'
  static override description =
    'The key determines which signer of the manifest this is. The signer connects to all other signers and accepts transactions as soon as a quorum is reachable. Between hosts, links use wss:// addresses and are encrypted and authenticated with the keys in the manifest. An advertised address (--addresses, --api) is the address that others connect to. A listen address (--listen, --api-listen) is the local IP address and port that the signer binds; by default it is derived from the advertised address. ' +
    'The log goes to stdout, one JSON object per line. SIGTERM or Ctrl-C stops the signer cleanly. While it runs, signer.pid in its store folder holds the process id.'
  static override examples = [
    '<%= config.bin %> signer start --manifest manifest.json --key key.json --store store --addresses addresses.json --token-file token',
    '<%= config.bin %> signer start --pack signers.json --log-level warn',
  ]
  // The command has no --json flag, because its log is already JSON.
  static override enableJsonFlag = false
  static override flags = {
    manifest: fileFlag({ description: 'The cluster’s manifest.' }),
    key: fileFlag({ description: 'The signer’s key file (mode 0600).' }),
    store: folderFlag({ description: 'The folder for the signer’s records. It is created if it does not exist.' }),
    addresses: fileFlag({
      description:
        'The file with the advertised addresses of all signers, including this one: [{"index": 0, "url": "http://127.0.0.1:7000"}, …]. Use wss://HOST:PORT between hosts.',
    }),
    api: Flags.string({
      description:
        'The advertised address of the API. Required if the signer’s own address is wss://. Give a loopback http:// address for local clients only, or https://HOST:PORT for remote clients, which must present a token.',
      helpValue: 'http://127.0.0.1:PORT',
    }),
    listen: Flags.string({
      description:
        'The local address on which the signer accepts connections from other nodes: IP:PORT, IP, or :PORT for all interfaces. Set it if it differs from the advertised wss:// address, for example behind NAT or an ingress. By default, the signer uses the advertised port. It listens on one interface if the advertised host identifies exactly one, and otherwise on all interfaces.',
      helpValue: 'IP:PORT',
    }),
    'api-listen': Flags.string({
      description:
        'The listen address of the API, if it differs from the advertised https:// address in --api. It has the same format as --listen.',
      helpValue: 'IP:PORT',
    }),
    access: fileFlag({
      description:
        'The file with the access tokens of remote clients and web pages, and the keys of admitted peers; see “musig access add --help”.',
    }),
    'listed-peers-only': Flags.boolean({
      description:
        'Admit only the peers that the --access file lists. Without this flag, anyone who reaches the link port can read every transaction. Signers need no entry.',
      exclusive: ['pack'],
    }),
    'web-certificate': fileFlag({
      description:
        'A PEM file (mode 0600) with a TLS certificate that browsers trust, and its private key. The API presents this certificate to remote browsers.',
    }),
    'token-file': fileFlag({
      description: 'The file with the API token that write requests must present (mode 0600, at least 32 characters).',
    }),
    'passphrase-file': fileFlag({
      description: 'The file with the passphrase of an encrypted key (mode 0600).',
      env: 'MUSIG_PASSPHRASE_FILE',
    }),
    ...machineFilesFlag,
    genesis: fileFlag({
      description:
        'The genesis state, if the manifest has one (default: genesis.jsonl beside the manifest). It is read only at the first start with an empty store. Without the file, a signer with --accept-lost-history starts from a snapshot of the other signers.',
    }),
    approvals: folderFlag({
      description:
        'The folder with the approvals of the manifest (“musig manifest approve”). The signer starts only if every signer has approved the manifest.',
    }),
    joins: Flags.boolean({
      description:
        'Start a signer that is not in the genesis manifest because a later reconfiguration added it. It follows the cluster without voting until it reaches the epoch in which it was added.',
      default: false,
    }),
    history: fileFlag({
      description:
        'The rollback-protection file, which records how far the store was written, so that a lost or outdated store is detected (default: next to the key file).',
    }),
    'accept-lost-history': Flags.string({
      description:
        'Accept, for this start only, that the signer’s records are lost. The signer catches up, asks the others to end the epoch, and resumes signing in the next one. For a new signer, run “signer init” instead. If several signers share one command line, give SIGNER so that only that signer acts on the flag. SIGNER is a name or index in the manifest, or the first 6 or more digits of a public key.',
      helpValue: '[SIGNER]',
    }),
    'accept-fork-risk': Flags.boolean({
      description:
        'With --accept-lost-history: let the signer sign again within the current epoch, once all other signers have returned the statements that it signed earlier. Use this only if the others are too few to end the epoch. The signer counts as Byzantine until the epoch ends, so one Byzantine signer that withholds a statement may be able to fork the order.',
      dependsOn: ['accept-lost-history'],
    }),
    'batch-size': Flags.integer({
      description: 'The maximum number of transactions in a batch that this signer proposes.',
      default: LIMITS.transactionsPerBatch,
      min: 1,
      max: LIMITS.transactionsPerBatch,
      helpValue: 'K',
    }),
    'snapshot-every': Flags.integer({
      description:
        'Take a snapshot after this many executed batches, and prune the older records that every signer holds. With 0, the signer prunes only if the manifest has a retention period, which excludes any other value.',
      default: 0,
      min: 0,
      max: MAX_SNAPSHOT_EVERY,
      helpValue: 'BATCHES',
    }),
    archive: Flags.boolean({
      description: 'Keep the whole history, although the manifest has a retention period.',
    }),
    ...sinkFlag,
    ...machineWorkersFlag,
    pack: fileFlag({
      description:
        'Run several signers in one process. The file holds a JSON list of {manifest, key, store, addresses, tokenFile, …} and replaces the corresponding flags.',
      exclusive: [...REQUIRED_FLAGS, ...OPTIONAL_FLAGS, 'machine-file', 'machine-workers', 'sink'],
    }),
    'log-level': Flags.option({
      options: LOG_LEVELS,
      description: 'The lowest severity that is logged.',
      default: 'info' as const,
    })(),
    bls: Flags.option({
      options: ['blst', 'noble'] as const,
      description: 'The BLS implementation that signs and verifies (default: blst, if it can be loaded).',
    })(),
  }

  async run(): Promise<void> {
    const { flags } = await this.parse(SignerStart, withOptionalValue(this.argv, '--accept-lost-history'))
    const loss = flags['accept-lost-history']
    if (loss === '')
      throw new MusigError('BAD_INPUT', '--accept-lost-history= names no signer; give one, or leave out the “=”')
    const named = loss === undefined || loss === NO_VALUE ? {} : { acceptLostHistoryOf: loss }
    // Files and folders of the store must be readable by their owner only.
    process.umask(0o077)
    await checkSinks(flags.sink ?? [])
    const configs = flags.pack === undefined ? [configFromFlags(flags)] : await readConfigs(flags.pack)
    const risk = flags['accept-fork-risk'] ? { acceptForkRisk: true } : {}
    const signers = configs.map((config) => ({ ...config, ...named, ...risk }))
    process.exit(await runSigners({ signers, logLevel: flags['log-level'], bls: flags.bls }))
  }
}

type SingleSignerFlags = {
  [F in (typeof REQUIRED_FLAGS)[number] | (typeof OPTIONAL_FLAGS)[number] | 'passphrase-file']?: string | undefined
} & {
  joins: boolean
  'listed-peers-only': boolean
  'accept-lost-history'?: string | undefined
  'batch-size': number
  'machine-workers'?: number | undefined
  'snapshot-every': number
  archive: boolean
  'machine-file'?: string[] | undefined
  sink?: string[] | undefined
}

function configFromFlags(flags: SingleSignerFlags): SignerConfig {
  const required = (flag: (typeof REQUIRED_FLAGS)[number]): string => {
    const value = flags[flag]
    if (value === undefined)
      throw new MusigError(
        'BAD_INPUT',
        `--${flag} is missing; a signer needs ${REQUIRED_FLAGS.map((name) => `--${name}`).join(', ')}, or --pack alone`,
      )
    return value
  }
  return {
    manifest: required('manifest'),
    key: required('key'),
    store: required('store'),
    addresses: required('addresses'),
    tokenFile: required('token-file'),
    api: flags.api,
    listen: flags.listen,
    apiListen: flags['api-listen'],
    access: flags.access,
    listedPeersOnly: flags['listed-peers-only'],
    webCertificate: flags['web-certificate'],
    passphraseFile: flags['passphrase-file'],
    machineFiles: flags['machine-file'],
    genesis: flags.genesis,
    approvals: flags.approvals,
    joins: flags.joins,
    history: flags.history,
    acceptLostHistory: flags['accept-lost-history'] === NO_VALUE,
    batchSize: flags['batch-size'],
    machineWorkers: flags['machine-workers'],
    snapshotEvery: flags['snapshot-every'],
    archive: flags.archive,
    sinks: flags.sink,
  }
}
