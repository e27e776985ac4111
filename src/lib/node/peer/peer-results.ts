/** Connects the result protocol to a peer, which requests certificates but gives no shares. */
import type { Logger } from 'pino'
import type { MusigError } from '../../base/errors.js'
import type { Bls } from '../../bls/backend.js'
import type { Journal } from '../../core/journal/journal.js'
import type { Manifest } from '../../core/model/manifest.js'
import type { Executor } from '../../execution/executor.js'
import type { Driver } from '../../replica/driver.js'
import { NodeResults } from '../../replica/results/node-results.js'
import type { PeerTransport } from '../links/connections-from-peer-to-signers.js'

interface PeerOptions {
  config: { store: string }
  crypto: { bls: Bls }
  log: Logger
  failed: (error: MusigError) => void
}

interface Parts {
  executor: Executor
  learner: { readonly journal: Journal }
  /** The manifest by which the links number the signers. It may be of a later epoch. */
  manifest: Manifest
  transport: PeerTransport
  driver: () => Driver
}

/** Creates a peer's results. Throws `STORE_FAILED`. */
export function peerResults(
  { config, crypto, log, failed }: PeerOptions,
  { executor, learner, manifest, transport, driver }: Parts,
): NodeResults {
  const isInEpochOfLinks = () => learner.journal.manifest.epoch === manifest.epoch
  return new NodeResults({
    ...{ folder: config.store, bls: crypto.bls, log, failed },
    state: {
      executor,
      get journal() {
        return learner.journal
      },
    },
    // The log is shorter than the executed history while the peer rebuilds it.
    isLogVerified: () => learner.journal.logs.count >= executor.executedBatches,
    capabilitiesOf: (signer) => (isInEpochOfLinks() ? transport.capabilitiesOf(signer) : undefined),
    send: (to, message) => driver().sendNow(to, message),
  })
}
