/** The options of a running signer. */
import type { Logger } from 'pino'
import type { MusigError } from '../../base/errors.js'
import type { LoadedCrypto } from '../../system/crypto/load-crypto.js'
import type { openRuntime } from '../execution/open-runtime.js'
import type { SigningPool } from '../keys/signing-pool.js'
import type { LocalLinks } from '../links/in-process-links.js'
import type { createTransport } from '../links/transport.js'
import type { Discovered } from '../peer/signer-discovery.js'
import type { openStore } from '../storage/leveldb-record-store.js'
import type { ByzantineSigners } from './make-test-signers-byzantine.js'
import type { LoadedConfig } from './signer-config.js'

/** The factories for a signer's store and transport. Tests replace them with wrappers. */
export interface IoFactories {
  openStore: typeof openStore
  createTransport: typeof createTransport
}

export interface RunningSignerOptions {
  config: LoadedConfig
  crypto: LoadedCrypto
  /** The threads that sign and verify for all signers of the process, if it may use any. */
  signingPool?: SigningPool | undefined
  log: Logger
  /** The in-process links to other signers of the same cluster, if there are any. */
  local?: LocalLinks | undefined
  /** The shared state of the process's Byzantine signers. Required to run an attack strategy. */
  byzantineSigners?: ByzantineSigners | undefined
  /** What the signer discovered before its restarts. Without it, the signer does not search. */
  discovered?: Discovered
  version: string
  /** Whether this signer exports the process-wide metrics. One signer of each process does. */
  includesProcessMetrics: () => boolean
  makers?: IoFactories | undefined
  /** Replaces the choice of the runtime, in tests. */
  openRuntime?: typeof openRuntime | undefined
  /** Requests that the signer be stopped and restarted from its records. */
  restart: () => void
  /** How often that has happened in this process. */
  restarts?: number
  /** Called when the signer has failed permanently, so that the process must exit. */
  failed: (error: MusigError) => void
}
