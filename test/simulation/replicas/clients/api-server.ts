/** The real API of a simulated signer, on an HTTP server that listens on no port. */
import { createServer } from 'node:http'
import { present } from '../../../../src/lib/base/errors.js'
import { TokenRegistry } from '../../../../src/lib/node/api/access/token-registry.js'
import type { Api } from '../../../../src/lib/node/api/request-dispatcher.js'
import { ownHealthOf, type SignerStatusSource, staleReason } from '../../../../src/lib/node/api/status/signer-status.js'
import type { Replica } from '../../../../src/lib/node/replica/replica.js'
import type { Voting } from '../../../../src/lib/node/replica/voting/voting.js'
import { openApi } from '../../../../src/lib/node/signer/signer-api.js'
import { signerIndexOf } from '../../../../src/lib/protocol/model/reconfiguration.js'
import { stateOf } from '../client.js'
import type { Cluster } from '../cluster.js'
import { FAKE, type Host, type Service } from '../host.js'
import type { VirtualSocket } from './virtual-socket.js'

export const TOKEN = 'the-token-of-the-simulated-cluster'

/** The scheme selects the authentication of a deployment. Nothing is encrypted. */
export function addressOf({ name }: Host): URL {
  return new URL(`https://${name.replace(' ', '-')}.invalid`)
}

export class ApiServer implements Service {
  readonly http = createServer()
  readonly sockets = new Set<VirtualSocket>()
  isOpen = true
  readonly #api: Api

  constructor(
    private readonly cluster: Cluster,
    readonly host: Host<Voting>,
    readonly replica: Replica<Voting>,
  ) {
    const { link } = present(cluster.keys[cluster.signers.indexOf(host)], 'the key')
    const config = {
      url: addressOf(host),
      token: TOKEN,
      tokens: new TokenRegistry(undefined, () => {}),
      manifest: cluster.genesis,
      key: { ...host.identity, linkSecretKey: link },
    }
    const error = ({ err, path }: { err: unknown; path: string }) => {
      if (this.isOpen && !host.identity.isByzantine)
        cluster.fail(new Error(`${host.name} has failed to serve ${path}: ${err}`, { cause: err }))
    }
    const responds = (signer: number) => this.#linked(signer)?.isFrozen === false
    const transport = {
      responds: async (signer: number) => responds(signer),
      responsiveSigners: async () => [...replica.role.connected].filter(responds),
    }
    const state = this.#newStatusSource()
    // Only the routes for operators need the parts that are missing here.
    const parts = [
      { config, crypto: FAKE, log: { ...replica.options.log, error } },
      { replica, state, metrics: { gauge() {}, counter() {} }, network: { apiServer: this.http, transport } },
    ] as unknown as Parameters<typeof openApi>
    this.#api = openApi(...parts)
    let stale: string | undefined
    replica.observe({
      recordStep: () => {
        const before = stale
        stale = staleReason(ownHealthOf(state))
        if (stale !== undefined && stale !== before) this.#api.endWaits(stale)
      },
    })
  }

  close(): void {
    if (!this.isOpen) return
    this.isOpen = false
    this.#api.close()
  }

  disconnect(losesPower: boolean): void {
    for (const socket of this.sockets) {
      if (losesPower) socket.other = undefined
      socket.destroy()
    }
  }

  #linked(signer: number): Host<Voting> | undefined {
    const { journal, role } = this.replica
    if (!role.connected.has(signer)) return undefined
    return this.cluster.signers.find(
      ({ identity, replica }) => replica && signerIndexOf(journal.manifest, identity.publicKey) === signer,
    )
  }

  #newStatusSource(): SignerStatusSource {
    const { replica } = this
    const { role } = replica
    const own: Partial<SignerStatusSource> = {
      get self() {
        return role.signer.self
      },
      get connected() {
        return role.connected
      },
      ...{ results: replica.results, lag: role.lag, version: replica.options.version },
      lifeCycle: () => replica.state,
      lost: () => role.stateLoss.lost,
      readTimeMs: () => role.timeMs,
      awaitedBatch: () => role.signer.components.certificates.awaited.oldest,
      isVoting: (signer) => {
        const other = this.#linked(signer)?.replica
        return other !== undefined && other.role.passiveState === undefined
      },
    }
    return Object.setPrototypeOf(own, stateOf(replica))
  }
}
