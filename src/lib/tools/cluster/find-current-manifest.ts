/**
 * Finds out which manifest the signers have now (protocol/epochs.md, *The chain for clients*). Any
 * signer can invent a manifest, so one counts only if the chain of approved steps leads to it from
 * the stored one, or if more signers of the stored one report it than may be Byzantine.
 */
import { type Id, toHex } from '../../base/bytes.js'
import { getOrAdd } from '../../base/collections.js'
import type { Client } from '../../client/client.js'
import { Unauthorized } from '../../client/connections/http-call.js'
import { RESPONSE_TIMEOUT_MS } from '../../client/query-all-nodes.js'
import { type Manifest, manifestToJson } from '../../protocol/model/manifest.js'
import { manifestOfEpoch } from '../../protocol/model/reconfiguration.js'
import { followChain } from '../../protocol/model/reconfiguration-chain.js'
import { resultThreshold } from '../../protocol/results/proof.js'
import { loadCrypto } from '../../system/crypto/load-crypto.js'
import { activeSigners, type ClusterRecord } from './cluster-folder.js'

/** What the signers have reported about their manifest. */
export interface ManifestPoll {
  /**
   * The confirmed manifest, or else an approved one that more than half of the signers report.
   * Signers that are evicted, reject the caller's token or cannot show the approvals do not count,
   * so an operator with access to a single signer can rely on that one.
   */
  manifest: Manifest | undefined
  /** Whether an honest signer reports it, so that it has taken effect and may be stored. */
  isConfirmed: boolean
  /** The latest epoch that any signer claims, for messages only; undefined if none responded. */
  claimedEpoch: number | undefined
}

interface PollOptions {
  /** The signers' public keys in hex, by the client's index. The default is those of `stored`. */
  endpoints?: readonly { publicKey: string | undefined }[]
  /** A manifest whose approvals the caller has verified. */
  approved?: Manifest
}

/** A manifest, and the signers that report it. */
interface Claim {
  manifest: Manifest
  signers: number[]
}

/** Asks the signers of a cluster's folder, whose latest manifest is `stored`. */
export function pollCluster(client: Client, record: ClusterRecord, stored: Manifest): Promise<ManifestPoll> {
  const endpoints = record.signers.map(({ publicKey }) => ({ publicKey: toHex(publicKey) }))
  const signers = activeSigners(record).map(({ index }) => index)
  return pollManifest(client, signers, stored, { endpoints })
}

/**
 * Asks signers, given by the client's indexes, for their manifest. `stored` is the manifest that
 * the caller trusts. Without one, the caller trusts the signers that it has named.
 */
export async function pollManifest(
  client: Client,
  signers: readonly number[],
  stored: Manifest | undefined,
  { endpoints = [], approved }: PollOptions = {},
): Promise<ManifestPoll> {
  const hasHonestSigner = (claim: Claim, manifest: Manifest): boolean => {
    if (claim.signers.length < resultThreshold(manifest)) return false
    const keys = new Set(manifest.signers.map(({ publicKey }) => toHex(publicKey)))
    const isMember = (key: string | undefined) => (key === undefined ? manifest === stored : keys.has(key))
    return claim.signers.filter((from) => isMember(endpoints[from]?.publicKey)).length >= resultThreshold(manifest)
  }
  const isSettled = (claim: Claim): boolean =>
    stored ? hasHonestSigner(claim, stored) : 2 * claim.signers.length > signers.length
  const { claims, unresponsive } = await collectClaims(client, signers, stored?.clusterId, isSettled)
  const claimedEpoch = claims.length === 0 ? undefined : Math.max(...claims.map(({ manifest }) => manifest.epoch))
  const settled = claims.find(isSettled)
  if (settled || !stored) return { manifest: settled?.manifest, isConfirmed: settled !== undefined, claimedEpoch }

  const follows = await Promise.all(
    claims.map((claim) => (approved && isRenewalOf(approved, claim)) || followsFrom(stored, claim, client)),
  )
  const genuine = claims.filter((_, i) => follows[i])
  // An approved step may never have been ordered, so the signers after it must confirm it.
  const confirmed = genuine.find((claim) => hasHonestSigner(claim, claim.manifest))
  const counted = genuine.reduce((sum, claim) => sum + claim.signers.length, unresponsive)
  const chosen = confirmed ?? genuine.find((claim) => 2 * claim.signers.length > counted)
  return { manifest: chosen?.manifest, isConfirmed: confirmed !== undefined, claimedEpoch }
}

/** Ends as soon as a claim `isSettled`, so that a frozen signer does not delay the result. */
function collectClaims(
  client: Client,
  signers: readonly number[],
  clusterId: Id | undefined,
  isSettled: (claim: Claim) => boolean,
): Promise<{ claims: Claim[]; unresponsive: number }> {
  const claims = new Map<string, Claim>()
  let unresponsive = 0
  return new Promise((resolve, reject) => {
    const end = () => resolve({ claims: [...claims.values()], unresponsive })
    const ask = async (from: number) => {
      const manifest = await responseOf(client, from, clusterId)
      if (manifest === 'unresponsive') unresponsive++
      if (typeof manifest === 'string') return
      const claim = getOrAdd(claims, textOf(manifest), () => ({ manifest, signers: [] }))
      claim.signers.push(from)
      if (isSettled(claim)) end()
    }
    Promise.all(signers.map(ask)).then(end, reject)
  })
}

async function responseOf(
  client: Client,
  from: number,
  clusterId: Id | undefined,
): Promise<Manifest | 'evicted' | 'unauthorized' | 'unresponsive'> {
  const options = { from, timeoutMs: RESPONSE_TIMEOUT_MS }
  const deadline = performance.now() + RESPONSE_TIMEOUT_MS
  try {
    const manifest = await client.manifest(options)
    return clusterId === undefined || manifest.clusterId === clusterId ? manifest : 'unresponsive'
  } catch (error) {
    const timeoutMs = Math.max(1, deadline - performance.now())
    const health = await client.health({ from, timeoutMs }).catch(() => undefined)
    if (health?.status === 'evicted') return 'evicted'
    return error instanceof Unauthorized ? 'unauthorized' : 'unresponsive'
  }
}

/** Whether a claim is this manifest, possibly after garbage-collection epochs under retention. */
function isRenewalOf(trusted: Manifest, { manifest }: Claim): boolean {
  const renewed = manifestOfEpoch([trusted], manifest.epoch)
  return renewed !== undefined && textOf(renewed) === textOf(manifest)
}

/** Whether one of the signers of a claim has a chain that leads to it from a trusted manifest. */
async function followsFrom(trusted: Manifest, claim: Claim, client: Client): Promise<boolean> {
  if (isRenewalOf(trusted, claim)) return true
  const { epoch } = claim.manifest
  for (const from of epoch > trusted.epoch ? claim.signers : [])
    try {
      const chain = await client.reconfigurations(trusted.epoch, epoch, { from, timeoutMs: RESPONSE_TIMEOUT_MS })
      if (isRenewalOf(followChain(loadCrypto(), trusted, chain.reconfigurations, epoch), claim)) return true
    } catch {
      // A Byzantine signer may report the true manifest with a false chain.
    }
  return false
}

/** Manifests are compared as text, because their ids omit the proofs. */
function textOf(manifest: Manifest): string {
  return JSON.stringify(manifestToJson(manifest))
}
