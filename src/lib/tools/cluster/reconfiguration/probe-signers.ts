/**
 * Finds out, before a reconfiguration, which signers can vote and which addresses they have. A
 * signer's own report counts where its API responds. For any other signer, the majority of the
 * responding signers decides, because an operator may reach only one API.
 */

import { type Id, toHex } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import type { Client } from '../../../client/client.js'
import { Unauthorized } from '../../../client/connections/http-call.js'
import { RESPONSE_TIMEOUT_MS } from '../../../client/query-all-nodes.js'
import type { DataFormat, FatalTransaction, UpgradeResult } from '../../../protocol/contract/machine-status.js'
import type { SignerSetResponse } from '../../../protocol/contract/signer-set.js'
import type { Health } from '../../../protocol/contract/status.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import type { ClusterRecord } from '../cluster-folder.js'
import { attackOf } from '../local/configure-byzantine-signers.js'
import { readHealth, readSignerStatus } from '../validate-status-responses.js'

/** A signer API that a client can query. Lists of endpoints use the client's indexes. */
export interface Endpoint {
  url: string
  /** The signer's public key in hex; undefined if only the signer itself can report it. */
  publicKey: string | undefined
  /** Whether a test cluster runs the signer with an attack strategy that withholds its votes. */
  withholdsVotes: boolean
  /** Whether the cluster's record lists the signer as evicted. */
  isEvicted?: boolean
}

type VotingHealth = 'ready' | 'halted' | 'diverged'

/** Why a signer cannot vote now. */
export type Obstacle = Exclude<Health, VotingHealth> | 'unresponsive' | 'non-voting'

/** The status that one signer has reported. */
export interface Report {
  publicKey: string
  health: Health
  /** The signer's view of the signer set; undefined if it did not accept the caller's token. */
  signers?: SignerSetResponse['signers'] | undefined
  /** The signer's epoch; undefined if it rejected the token. */
  epoch?: number
  /** Whether the signer has pruned any batch. */
  hasPruned?: boolean
  /**
   * The digests of the signer's state machine files, the number of upgrades and repairs that it
   * has yet to execute, and the reason for each fatal transaction. Undefined if the signer rejected
   * the token.
   */
  machine?: {
    files: readonly string[]
    pendingSteps: number
    fatal: ReadonlyMap<Id, FatalTransaction>
    data?: DataFormat | undefined
    upgrade?: UpgradeResult | undefined
    preparedFile?: string | undefined
  }
  /** The number of peers that are connected to the signer. */
  peers?: number
}

/** A client, and the nodes that it can query. */
export interface ClusterAccess {
  client: Client
  endpoints: readonly Endpoint[]
  /** The client's indexes of the peers in the cluster's folder. */
  peers: readonly number[]
}

/** The state of a cluster before a reconfiguration. Signers are given by public key in hex. */
export interface Survey {
  reports: readonly Report[]
  /** The number of signers whose API the caller knows, less those that rejected its token. */
  accessible: number
  /** Why each signer cannot vote. Voters are absent. */
  obstacles: ReadonlyMap<string, Obstacle>
}

/** The longest description of a state machine's failure that a message quotes, in characters. */
const MAX_FAILURE_CHARACTERS = 1000

const WITHHOLDING_STRATEGIES: readonly unknown[] = ['silent', 'withhold', 'bad-share']

/** Returns the endpoints of a client that was made from a cluster's record. */
export function endpointsOf(record: ClusterRecord): Endpoint[] {
  return record.signers.map(({ index, url, publicKey, evictedIn }) => ({
    url,
    isEvicted: evictedIn !== null,
    publicKey: toHex(publicKey),
    withholdsVotes: WITHHOLDING_STRATEGIES.includes(attackOf(index, record)?.strategy),
  }))
}

/** Returns the client's indexes of the signers that are not evicted. */
export function currentSigners(endpoints: readonly Endpoint[]): number[] {
  return endpoints.flatMap(({ isEvicted }, index) => (isEvicted ? [] : [index]))
}

/**
 * Asks all nodes about their state. What the `leaving` signers report about other signers counts
 * only if no other signer reports it, so that a signer cannot talk its way out of its eviction.
 */
export async function surveyCluster(
  { client, endpoints }: ClusterAccess,
  manifest: Manifest,
  leaving: readonly string[],
): Promise<Survey> {
  const all = await surveySigners(client, endpoints, manifest)
  const hasOtherView = all.some(({ publicKey, signers }) => signers && !leaving.includes(publicKey))
  const reports = all.map((report) =>
    hasOtherView && leaving.includes(report.publicKey) ? { ...report, signers: undefined } : report,
  )
  return {
    reports,
    accessible: currentSigners(endpoints).length - reports.filter(({ machine }) => !machine).length,
    obstacles: obstaclesOf(manifest, reports, endpoints),
  }
}

/** Whether a signer in this state votes. A halted or diverged signer only serves no results. */
export function isVoting(health: Health): health is VotingHealth {
  return health === 'ready' || health === 'halted' || health === 'diverged'
}

/** Asks the signers of a manifest for their reports. Signers that do not respond have none. */
export async function surveySigners(
  client: Client,
  endpoints: readonly Endpoint[],
  manifest: Manifest,
): Promise<Report[]> {
  const keys = manifest.signers.map(({ publicKey }) => toHex(publicKey))

  async function reportOf({ publicKey }: Endpoint, from: number): Promise<Report | undefined> {
    const options = { from, timeoutMs: RESPONSE_TIMEOUT_MS }
    const status = await readSignerStatus(client, options).catch((error: unknown) => {
      if (error instanceof Unauthorized) return undefined
      throw error
    })
    // A signer reports its health without a token.
    if (!status) return { publicKey: publicKey ?? '', health: await readHealth(client, options) }
    if (publicKey !== undefined && status.publicKey !== publicKey) return undefined
    const report = {
      publicKey: status.publicKey,
      health: status.health,
      epoch: status.epoch,
      hasPruned: status.pruned > 0,
      peers: Number.isSafeInteger(status.peers) ? status.peers : 0,
      machine: {
        files: status.machineFiles ?? [],
        pendingSteps: status.machine?.pendingSteps ?? 0,
        data: status.machine?.data,
        upgrade: status.machine?.upgrade,
        preparedFile: status.machine?.preparation?.file,
        fatal: new Map(
          status.machine?.fatal?.map(({ txId, reason, detail }) => [
            txId,
            { txId, reason: reason.slice(0, MAX_FAILURE_CHARACTERS), ...(detail && { detail }) },
          ]),
        ),
      },
    }
    const view = await client.signerSet(options).catch(() => undefined)
    return { ...report, signers: view && wellFormed(view) }
  }

  const reports = await Promise.all(
    endpoints.map((endpoint, from) =>
      keys.includes(endpoint.publicKey ?? keys[0] ?? '')
        ? reportOf(endpoint, from).catch((error: unknown) => {
            // A malformed response of one Byzantine signer must not prevent its eviction.
            if (error instanceof MusigError) return undefined
            throw error
          })
        : undefined,
    ),
  )
  return reports.filter((report) => report !== undefined)
}

/** Drops the malformed parts of a response. */
function wellFormed({ signers }: SignerSetResponse): Report['signers'] {
  return Array.isArray(signers) ? signers.filter((signer) => typeof signer?.publicKey === 'string') : undefined
}

/** Returns why each signer of a manifest cannot vote, by public key in hex. Voters are absent. */
export function obstaclesOf(
  { signers }: Manifest,
  reports: readonly Report[],
  endpoints: readonly Endpoint[],
): Map<string, Obstacle> {
  const views = reports.flatMap((report) => (report.signers ? [report.signers] : []))

  function obstacleOf(key: string): Obstacle | undefined {
    if (endpoints.some(({ publicKey, withholdsVotes }) => publicKey === key && withholdsVotes)) return 'non-voting'
    const own = reports.find(({ publicKey }) => publicKey === key)
    if (own) return isVoting(own.health) ? undefined : own.health
    const seen = views.flatMap((view) => view.find(({ publicKey }) => publicKey === key) ?? [])
    const responding = seen.filter(({ responds }) => responds)
    if (2 * responding.length <= views.length) return 'unresponsive'
    return 2 * responding.filter(({ votes }) => votes).length <= views.length ? 'non-voting' : undefined
  }

  return new Map(
    signers.flatMap(({ publicKey }) => {
      const obstacle = obstacleOf(toHex(publicKey))
      return obstacle === undefined ? [] : [[toHex(publicKey), obstacle] as const]
    }),
  )
}
