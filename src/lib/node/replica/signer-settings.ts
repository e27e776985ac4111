/**
 * The table of a signer's settings. The flags of `signer start` and `cluster up`, the configuration
 * of a signer and of a local cluster, and the fields of cluster.json derive from it.
 */
import { bool, list, text, uint } from '../../base/codec.js'
import { having, type Setting, type Settings } from '../../base/settings.js'
import {
  DEFAULT_MACHINE_WORKERS,
  MAX_MACHINE_WORKERS,
  machineWorkersCodec,
} from '../../protocol/machines/worker-counts.js'
import { LIMITS } from '../../protocol/model/protocol-limits.js'
import { sinksCodec } from './sinks/sink-flag-parser.js'

interface SignerSetting extends Setting {
  /** `signer start` accepts the flag together with `--pack`. */
  isAllowedWithPack?: true
  /**
   * The setting tunes the replica, and `cluster up` sets it for all signers, with this help. If it
   * has a default, every cluster.json contains it, and releases that do not know it reject the file.
   */
  cluster?: { helpGroup: string; description?: string }
}

/** The maximum snapshot interval, in executed batches. */
const MAX_SNAPSHOT_EVERY = 1_000_000_000

const MAX_SIGNING_THREADS = 16

const path = text(4096, 1)

export const SIGNER_SETTINGS = {
  manifest: {
    codec: path,
    isRequired: true,
    flag: {
      name: 'manifest',
      type: 'file',
      description: 'The cluster’s manifest.',
    },
  },
  key: {
    codec: path,
    isRequired: true,
    flag: {
      name: 'key',
      type: 'file',
      description: 'The signer’s key file (mode 0600).',
    },
  },
  store: {
    codec: path,
    isRequired: true,
    flag: {
      name: 'store',
      type: 'folder',
      description: 'The folder for the signer’s records. It is created if it does not exist.',
    },
  },
  addresses: {
    codec: path,
    isRequired: true,
    flag: {
      name: 'addresses',
      type: 'file',
      description:
        'The file with the advertised addresses of all signers, including this one: [{"index": 0, "url": "http://127.0.0.1:7000"}, …]. Use wss://HOST:PORT between hosts.',
    },
  },
  api: {
    codec: text(200, 1),
    flag: {
      name: 'api',
      type: 'text',
      helpValue: 'http://127.0.0.1:PORT',
      description:
        'The advertised address of the API. Required if the signer’s own address is wss://. Give a loopback http:// address for local clients only, or https://HOST:PORT for remote clients.',
    },
  },
  listen: {
    codec: text(200, 1),
    flag: {
      name: 'listen',
      type: 'text',
      helpValue: 'IP:PORT',
      description:
        'The local address on which the signer accepts connections from other nodes: IP:PORT, IP, or :PORT for all interfaces. Set it if it differs from the advertised wss:// address, for example behind NAT or an ingress. By default, the signer uses the advertised port. It listens on one interface if the advertised host identifies exactly one, and otherwise on all interfaces.',
    },
  },
  apiListen: {
    codec: text(200, 1),
    flag: {
      name: 'api-listen',
      type: 'text',
      helpValue: 'IP:PORT',
      description:
        'The listen address of the API, if it differs from the advertised https:// address in --api. It has the same format as --listen.',
    },
  },
  access: {
    codec: path,
    flag: {
      name: 'access',
      type: 'file',
      description:
        'The file with the access tokens of remote clients and web pages, and the keys of admitted peers; see “musig access add --help”.',
    },
  },
  listedPeersOnly: {
    codec: bool,
    default: false,
    flag: {
      name: 'listed-peers-only',
      type: 'switch',
      exclusive: ['pack'],
      description:
        'Admit only the peers that the --access file lists, even without TLS. A signer with TLS always does.',
    },
  },
  requireToken: {
    codec: bool,
    cluster: { helpGroup: 'node' },
    flag: {
      name: 'require-token',
      type: 'switch',
      description:
        'In a cluster that 0.10.0 or an earlier release created: require the token for reads and peers on this machine too, as newer clusters always do. Upgrade all clients and peers first.',
    },
  },
  webCertificate: {
    codec: path,
    flag: {
      name: 'web-certificate',
      type: 'file',
      description:
        'A PEM file (mode 0600) with a TLS certificate that browsers trust, and its private key. The API presents this certificate to remote browsers.',
    },
  },
  tokenFile: {
    codec: path,
    isRequired: true,
    flag: {
      name: 'token-file',
      type: 'file',
      description: 'The file with the signer’s own API token (mode 0600, at least 32 characters).',
    },
  },
  passphraseFile: {
    codec: path,
    isAllowedWithPack: true,
    flag: {
      name: 'passphrase-file',
      type: 'file',
      env: 'MUSIG_PASSPHRASE_FILE',
      description: 'The file with the passphrase of an encrypted key (mode 0600).',
    },
  },
  /** The state machine's file, if the manifest identifies the state machine by its digest. */
  machineFile: { codec: path },
  machineFiles: {
    codec: list(path, LIMITS.changesTold),
    flag: {
      name: 'machine-file',
      type: 'files',
      description:
        'A state machine’s JavaScript module or executable, which is installed in the node’s store. A node needs the file of the genesis manifest, unless that state machine is built in, and the file of every upgrade and repair. Repeat the flag for several files.',
    },
  },
  genesis: {
    codec: path,
    flag: {
      name: 'genesis',
      type: 'file',
      description:
        'The genesis state, if the manifest has one (default: genesis.jsonl beside the manifest). It is read only at the first start with an empty store. Without the file, a signer with --accept-lost-history starts from a snapshot of the other signers.',
    },
  },
  approvals: {
    codec: path,
    flag: {
      name: 'approvals',
      type: 'folder',
      description:
        'The folder with the approvals of the manifest (“musig manifest approve”). The signer starts only if every signer has approved the manifest.',
    },
  },
  joins: {
    codec: bool,
    default: false,
    isAllowedWithPack: true,
    flag: {
      name: 'joins',
      type: 'switch',
      description:
        'Start a signer that is not in the genesis manifest because a later reconfiguration added it. It follows the cluster without voting until it reaches the epoch in which it was added.',
    },
  },
  history: {
    codec: path,
    flag: {
      name: 'rollback-file',
      aliases: ['history'],
      type: 'file',
      description:
        'The rollback-protection file, which records how far the store was written, so that a lost or outdated store is detected (default: next to the key file). Alias: --history.',
    },
  },
  /** Accepts that the signer's records are lost, so that it may recover and sign again. */
  acceptLostHistory: { codec: bool, default: false },
  /** Like `acceptLostHistory`, but only if the value names this signer (see `namesSigner`). */
  acceptLostHistoryOf: {
    codec: text(200, 1),
    isAllowedWithPack: true,
    flag: {
      name: 'accept-lost-history',
      type: 'text',
      helpValue: '[SIGNER]',
      description:
        'Accept, for this start only, that the signer’s records are lost. The signer catches up, asks the others to end the epoch, and resumes signing in the next one. For a new signer, run “signer init” instead. If several signers share one command line, give SIGNER so that only that signer acts on the flag. SIGNER is a name or index in the manifest, or the first 6 or more digits of a public key.',
    },
  },
  acceptForkRisk: {
    codec: bool,
    default: false,
    isAllowedWithPack: true,
    flag: {
      name: 'accept-fork-risk',
      type: 'switch',
      dependsOn: ['accept-lost-history'],
      description:
        'With --accept-lost-history: let the signer sign again within the current epoch, once all other signers have returned the statements that it signed earlier. Use this only if the others are too few to end the epoch. The signer counts as Byzantine until the epoch ends, so one Byzantine signer that withholds a statement may be able to fork the order.',
    },
  },
  batchSize: {
    codec: uint(LIMITS.transactionsPerBatch),
    default: LIMITS.transactionsPerBatch,
    isAllowedWithPack: true,
    cluster: {
      helpGroup: 'protocol',
      description: `The maximum number of transactions in a batch; 1 orders each transaction separately (default: ${LIMITS.transactionsPerBatch}).`,
    },
    flag: {
      name: 'batch-size',
      type: 'integer',
      helpValue: 'K',
      min: 1,
      max: LIMITS.transactionsPerBatch,
      description: 'The maximum number of transactions in a batch that this signer proposes.',
    },
  },
  snapshotEvery: {
    codec: uint(MAX_SNAPSHOT_EVERY),
    default: 0,
    isAllowedWithPack: true,
    cluster: {
      helpGroup: 'storage',
      description:
        'Signers take a snapshot and prune their records after this many executed batches, and new peers sync from a snapshot. 0 keeps all records (default: 0).',
    },
    flag: {
      name: 'snapshot-every',
      type: 'integer',
      helpValue: 'BATCHES',
      min: 0,
      max: MAX_SNAPSHOT_EVERY,
      description:
        'Take a snapshot after this many executed batches, and prune the older records that every signer holds. With 0, the signer prunes only if the manifest has a retention period, which excludes any other value.',
    },
  },
  archive: {
    codec: bool,
    default: false,
    isAllowedWithPack: true,
    flag: {
      name: 'archive',
      type: 'switch',
      description: 'Keep the whole history, although the manifest has a retention period.',
    },
  },
  sinks: { codec: sinksCodec, flag: { name: 'sink', type: 'sinks' } },
  machineWorkers: {
    codec: machineWorkersCodec,
    cluster: { helpGroup: 'node' },
    flag: {
      name: 'machine-workers',
      type: 'integer',
      helpValue: 'N',
      min: 1,
      max: MAX_MACHINE_WORKERS,
      description: `The maximum number of workers in which a node runs a custom keyed state machine. Workers start when they are needed (default: the number of cores, but from ${DEFAULT_MACHINE_WORKERS.min} to ${DEFAULT_MACHINE_WORKERS.max}, and fewer if memory or file descriptors are short).`,
    },
  },
  signingThreads: {
    codec: uint(MAX_SIGNING_THREADS),
    cluster: { helpGroup: 'node' },
    flag: {
      name: 'signing-threads',
      type: 'integer',
      helpValue: 'N',
      min: 0,
      max: MAX_SIGNING_THREADS,
      description:
        'The number of threads in which a signer’s process signs and verifies signatures; 0 leaves this to its main thread (default: up to 3, while the process is busy and the machine has idle cores).',
    },
  },
} as const satisfies Record<string, SignerSetting>

/** The settings that all signers of a local cluster share. */
export const SHARED_SETTINGS = having(SIGNER_SETTINGS, 'cluster')
export type SharedSettings = Settings<typeof SHARED_SETTINGS>
