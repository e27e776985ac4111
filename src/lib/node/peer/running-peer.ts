/** A peer in a process: a following replica with its links, API, metrics and health. */

import type { Server } from 'node:http'
import { toHex } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import type { PeerHealth } from '../../protocol/contract/status.js'
import type { Effect, Event } from '../../protocol/core/events-and-effects.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { byzantineBoundOf } from '../../protocol/model/witnesses.js'
import { hostOf } from '../../system/address-validation.js'
import { systemClock } from '../../system/clock.js'
import { answerChallenges } from '../../system/tls/connection-proof.js'
import { localAuthenticator, remoteAuthenticator } from '../api/access/authentication.js'
import { createApiServer } from '../api/http-server.js'
import { Api, type ApiOptions } from '../api/request-dispatcher.js'
import { checkOrigin, HttpError, READ_METHODS } from '../api/request-validation.js'
import {
  behindMsOf,
  behindOf,
  type PeerStatusSource,
  peerHealthOf,
  peerServesReads,
  peerStatusResponse,
} from '../api/status/peer-status.js'
import { unknownOutcomeAdvice } from '../api/writes/await-transaction-execution.js'
import { listen } from '../process/bind-server.js'
import { LimitMonitor } from '../process/capacity-limit-monitor.js'
import { nodeLimitMeasures } from '../process/measure-node-capacity-limits.js'
import { Metrics } from '../process/metrics.js'
import { RunningNode } from '../process/running-node.js'
import { Suspicions } from '../process/suspected-signers.js'
import { type Following, following } from '../replica/following.js'
import type { ReplicaOptions } from '../replica/options.js'
import { Replica, type ReplicaObserver } from '../replica/replica.js'
import { PeerAddresses } from './peer-addresses.js'
import type { LoadedPeer } from './peer-config.js'
import { type PeerLinks, PeerNetwork } from './peer-network.js'
import { type Discovered, epochAhead, SignerDiscovery } from './signer-discovery.js'

export interface RunningPeerOptions extends Omit<ReplicaOptions, 'clock' | 'network' | 'laterEpoch'> {
  config: LoadedPeer
  /** What the peer discovered before its restarts. */
  discovered: Discovered
}

const HALT_ANNOUNCEMENT_MS = 1000

/** The log message for each health state. */
const HEALTH_MESSAGES: Record<PeerHealth, string> = {
  level: 'caught up with the signers',
  behind: 'behind the signers',
  'no signer': 'no link to any signer',
  'left behind':
    'left behind: this peer cannot execute further batches, because every reachable signer has pruned batches that it lacks. Let it follow an archive node (--archive), or empty its folder except for peer-key.json and start it with --from-snapshot. Under retention, a peer starts from a snapshot by itself, unless it runs with --archive',
  halted: 'halted: this peer keeps following the signers, but has stopped executing',
  diverged: 'diverged: this peer keeps following the signers, but serves no results',
  begins: 'starting from a snapshot; reads are unavailable until the snapshot is confirmed',
}

function authenticatorOf({ token, key, remoteApi }: LoadedPeer): ApiOptions['authenticator'] {
  if (token === undefined) return { check: (request) => void checkOrigin(request) }
  if (remoteApi) return remoteAuthenticator(token, key.linkKey, remoteApi.tokens)
  return localAuthenticator(token, key.linkKey, { hasOpenReads: false })
}

export class RunningPeer extends RunningNode<Following> implements ReplicaObserver {
  protected readonly kind = 'peer'
  protected readonly api: Api
  protected readonly servers: [Server]
  readonly #status: PeerStatusSource
  readonly #suspicions = new Suspicions()
  /** The manifest by which the suspicions number the signers. */
  #numbering: Manifest
  #caughtUpAt: number | undefined
  #health: PeerHealth | undefined

  /** Throws `BUSY` if the port or the store is in use, and like `Replica.open`. */
  static async start(given: RunningPeerOptions): Promise<RunningPeer> {
    const addresses = await PeerAddresses.open(given)
    const options = addresses
      ? { ...given, config: { ...given.config, addresses: addresses.contacts.addresses } }
      : given
    const { key, confirm, fromSnapshot, first } = options.config
    const network = new PeerNetwork(options)
    const replica = await Replica.open(
      { ...options, ...options.discovered, network, clock: systemClock },
      following({ publicKey: key.linkKey, confirm, fromSnapshot, firstSource: first }),
    )
    return RunningNode.launch(replica, () => new RunningPeer(replica, network, options, addresses))
  }

  private constructor(
    replica: Replica<Following>,
    private readonly network: PeerNetwork,
    private readonly options: RunningPeerOptions,
    addresses: PeerAddresses | undefined,
  ) {
    const { config, log } = options
    super(replica, config.url, new Metrics(config.name, () => true))
    const measured = { ...this.measured, webCertificate: config.remoteApi?.certificateByHost }
    const limits = new LimitMonitor(nodeLimitMeasures(measured), log)
    const discovery = new SignerDiscovery({
      ...options,
      addresses: config.addresses,
      journal: () => replica.journal,
      ownerSecretKey: config.key.linkSecretKey,
      token: config.token,
      isNeeded: (hasUnknownSigners) =>
        replica.pruningReports.suggestRetention ||
        ((hasUnknownSigners || addresses?.contacts.suspectsUnknownSigners === true) && this.#hasTooFewLinks),
    })
    this.services.push(limits, discovery, this.#newHaltAnnouncer())
    if (addresses) {
      addresses.manifest = () => epochAhead(options.discovered, replica.journal.manifest) ?? replica.journal.manifest
      addresses.followed = () => {
        const manifest = addresses.manifest()
        const chosen = network.chosenSigners(manifest)
        return manifest.signers.filter((_, signer) => chosen?.includes(signer) ?? true)
      }
      addresses.onAddress = (publicKey, address) => network.setAddress(publicKey, address)
      this.services.push(addresses)
    }
    const { url, key, remoteApi, token } = config
    const server = createApiServer(url, key.linkSecretKey, remoteApi?.certificateByHost, [hostOf(url)])
    this.servers = [token === undefined || remoteApi ? server : answerChallenges(server, token)]
    this.#numbering = network.own.manifest
    this.#status = this.#newStatusSource(limits)
    this.#registerMetrics()
    this.api = this.#openApi()
    replica.observe(this)
    replica.stateSync.observers.push(this, this.metrics)
    replica.executor.queue.onProgress(() => this.#health && this.#updateHealth())
  }

  protected async listen(): Promise<object> {
    const { url, key, confirm, remoteApi } = this.options.config
    await listen(this.servers[0], url, { address: remoteApi?.listen, flag: '--api-listen' })
    return { key: toHex(key.linkKey), follow: this.#links.follow, confirm }
  }

  recordStep(_: Event, effects: readonly Effect[]): void {
    const { manifest } = this.#links
    if (manifest !== this.#numbering) this.#suspicions.renumber(this.#numbering, manifest)
    this.#numbering = manifest
    for (const effect of effects) {
      if (effect.type !== 'suspect') continue
      const { signer, kind, code, reason, batchId } = effect
      const isNew = this.#suspicions.add(effect)
      this.options.log[isNew ? 'warn' : 'debug']({ suspect: signer, kind, code, reason, batchId }, 'suspicion')
    }
    this.#updateHealth()
  }

  /** The links that the status describes: during state sync, those that fetch the snapshot. */
  get #links(): PeerLinks {
    return (this.replica.stateSync.attempt && this.network.temporary) ?? this.network.own
  }

  get #hasTooFewLinks(): boolean {
    const { manifest, follow, learner, confirm } = this.#status
    return learner.linked.size < Math.min(follow.length || 1, Math.max(byzantineBoundOf(manifest) + 1, confirm))
  }

  /** Operators ask the signers for the status of a cluster, and often cannot reach the API of a peer. */
  #newHaltAnnouncer(): { start(): void; stop(): void } {
    const announce = () => this.network.own.transport.announceHalt(peerHealthOf(this.#status) === 'halted')
    let timer: NodeJS.Timeout | undefined
    return {
      start() {
        timer = setInterval(announce, HALT_ANNOUNCEMENT_MS).unref()
      },
      stop: () => clearInterval(timer),
    }
  }

  #newStatusSource(limits: LimitMonitor): PeerStatusSource {
    const { replica } = this
    const { key, confirm } = this.options.config
    const links = (): PeerLinks => this.#links
    return {
      ...this.commonStatus(limits),
      get manifest() {
        return links().manifest
      },
      get follow() {
        return links().follow
      },
      get journal() {
        return replica.journal
      },
      get learner() {
        return replica.stateSync.attempt ?? replica.role.learner
      },
      // A peer sees decisions but not the rounds that led to them, so these sources are empty.
      rounds: { get: () => undefined },
      timeline: { of: () => undefined, all: () => [] },
      key: key.linkKey,
      confirm,
      beginning: () => replica.stateSync.progress,
      caughtUpAt: () => this.#caughtUpAt,
      suspicion: () => this.#suspicions.list(),
      linkProblems: () => links().transport.problems.list(),
    }
  }

  #openApi(): Api {
    const state = this.#status
    const { config } = this.options
    return new Api({
      server: this.servers[0],
      sharedWithLinks: false,
      state,
      authenticator: authenticatorOf(config),
      status: () => ({ ...peerStatusResponse(state), hasOpenReads: config.token === undefined }),
      health: () => {
        const status = peerHealthOf(state)
        return {
          isReady: status === 'level',
          servesReads: peerServesReads(state),
          document: { status, connected: state.learner.linked.size },
        }
      },
      writes: {
        async post() {
          throw new HttpError(
            405,
            'this is a peer, which does not accept transactions; submit them to a signer, for example with musig tx submit',
            { allow: READ_METHODS },
          )
        },
      },
      timeoutError: async (txId, timeoutMs) =>
        new MusigError('TIMED_OUT', `not executed by this peer within ${timeoutMs} ms; ${unknownOutcomeAdvice(txId)}`),
      awaitCaughtUp: (keys, limitMs) => this.replica.readBarrier(keys, limitMs),
      metrics: () => this.metrics.text(),
      log: (error, path) => this.options.log.error({ err: error, path }, 'request failed'),
    })
  }

  #registerMetrics(): void {
    const state = this.#status
    this.metrics.watch({
      state,
      queuedEffects: () => this.replica.epochs.driver.queueLength,
      links: () => this.#links.transport.metrics,
      queuedBytes: () => this.#links.transport.queuedBytes,
    })
    this.metrics.gauge(
      'musig_connected_signers',
      'Other signers to which this node has a working link',
      () => state.learner.linked.size,
    )
    this.metrics.gauge(
      'musig_distrusted_signers',
      'Signers that this peer temporarily ignores because they sent invalid data',
      () => state.learner.distrusted.size,
    )
    this.metrics.gauge(
      'musig_behind_batches',
      'Executed batches by which this peer lags behind the signers; NaN until more signers have reported their progress than may be Byzantine',
      () => behindOf(state) ?? Number.NaN,
    )
    this.metrics.gauge(
      'musig_behind_seconds',
      'Time since this peer was last caught up with the signers. The value is 0 while the peer is caught up, and `NaN` if the peer has never caught up',
      () => (behindMsOf(state) ?? Number.NaN) / 1000,
    )
  }

  #updateHealth(): void {
    const behind = behindOf(this.#status) ?? null
    if (behind === 0) this.#caughtUpAt = performance.now()
    const health = peerHealthOf(this.#status)
    if (health === this.#health) return
    this.#health = health
    const executed = this.replica.executor.executedBatches
    this.options.log[health === 'left behind' ? 'error' : 'info']({ executed, behind }, HEALTH_MESSAGES[health])
  }
}
