/**
 * Sends an operator's reconfiguration requests, either to the signers of a known cluster or to the
 * API of the operator's own signer on this machine. Also decides which manifest counts as the
 * current one.
 */

import type { Crypto } from '../../../base/bls/backend.js'
import { toHex } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { Client } from '../../../client/client.js'
import { readToken } from '../../../client/platform/cluster-file.js'
import { RESPONSE_TIMEOUT_MS } from '../../../client/query-all-nodes.js'
import type { Approvals } from '../../../node/keys/manifest-approvals.js'
import { checkProofs, type Manifest, type SignerEntry } from '../../../protocol/model/manifest.js'
import { isMachineStep } from '../../../protocol/model/state-machine-steps.js'
import { loopbackUrl } from '../../../system/address-validation.js'
import { ClusterFolder } from '../cluster-folder.js'
import { withLock } from '../cluster-lock.js'
import { type ManifestPoll, pollManifest } from '../find-current-manifest.js'
import { followRemoteCluster } from '../follow-remote-cluster.js'
import type { ClusterLocation } from '../open-cluster-client.js'
import { refuseRunningCopy } from '../running-copy.js'
import { recordEpoch } from '../save-new-epoch.js'
import { readSignerStatus } from '../validate-status-responses.js'
import { checkBeforeApproval, missingFileLines, peerReminder } from './check-machine-step.js'
import {
  type ClusterAccess,
  currentSigners,
  endpointsOf,
  type Report,
  surveyCluster,
  surveySigners,
} from './probe-signers.js'
import { leavingKeysOf, nextManifestOf, type Proposal } from './proposal-file.js'
import { type AppliedStep, rebaseStep, renewedTo } from './submit-and-await-one-step.js'
import { type ReconfigurationOptions, submitReconfiguration } from './submit-reconfiguration.js'
import { checkAgainstSigners } from './validate-address-of-new-signer.js'

/**
 * Where the requests go. `api` is the address of the operator's own signer; if it is undefined, the
 * requests go to the named cluster.
 */
export interface OperatorTarget extends ClusterLocation {
  api: string | undefined
  tokenFile: string | undefined
}

/**
 * Fetches the signers' current manifest and verifies its proofs of possession. Throws `UNREACHABLE`
 * or `BAD_INPUT`.
 */
export async function fetchCurrentManifest(target: OperatorTarget, { bls }: Crypto): Promise<Manifest> {
  if (target.api === undefined) await followRemoteCluster(target)
  const access = clientOf(target)
  const { client, stored } = access
  try {
    const { manifest, claimedEpoch } = await poll(access)
    if (!manifest && stored && (claimedEpoch ?? 0) > stored.epoch)
      throw new MusigError(
        'UNREACHABLE',
        `a signer claims epoch ${claimedEpoch}, but too few others confirm it, and the stored manifest is of epoch ${stored.epoch}; bring back more than half of the signers, or connect again with the current manifest: musig cluster connect ${target.cluster}`,
      )
    return checkProofs(manifest ?? (await fallbackManifest(access, claimedEpoch)), bls)
  } finally {
    client.close()
  }
}

/**
 * Throws `BAD_INPUT` if the cluster has executed another step since a proposal was made, so that its
 * approvals would count for nothing. Returns a warning if the signers cannot be asked.
 */
export async function refuseStaleProposal(
  target: OperatorTarget,
  proposal: Proposal,
  crypto: Crypto,
): Promise<string | undefined> {
  const current = await fetchCurrentManifest(target, crypto).catch((error: unknown) => {
    if (error instanceof MusigError) return error
    throw error
  })
  if (current instanceof MusigError)
    return `this proposal may be out of date; the signers could not be asked: ${current.message}`
  const { clusterId, epoch } = proposal.manifest
  if (current.clusterId !== clusterId || current.epoch <= epoch || rebaseStep(proposal, current)) return undefined
  throw new MusigError(
    'BAD_INPUT',
    renewedTo(nextManifestOf(proposal), current)
      ? `this proposal has already taken effect, and “${current.name}” is in epoch ${current.epoch}; it needs no more approvals`
      : `this proposal is for epoch ${epoch}, but another reconfiguration has moved “${current.name}” to epoch ${current.epoch}, so it can no longer take effect; ask for a new one`,
  )
}

/**
 * Compares a proposal with what the signers report, and returns warnings. Throws `BAD_INPUT` if the
 * address of a joining signer is taken.
 */
export async function reviewProposal(target: OperatorTarget, proposal: Proposal): Promise<string[]> {
  const access = clientOf(target)
  try {
    const { manifest, step } = proposal
    const { reports } = await surveyCluster(access, manifest, leavingKeysOf(step))
    const warnings = [checkAgainstSigners(proposal, access.endpoints, reports)]
    if (isMachineStep(step)) warnings.push(missingFileLines(step, manifest, reports).lacking, peerReminder(reports))
    return warnings.filter((line) => line !== undefined)
  } finally {
    access.client.close()
  }
}

/**
 * Returns the link address that most of the other signers report for a signer. Throws `BAD_INPUT`
 * if there is no such majority.
 */
export async function fetchLinkAddress(
  target: OperatorTarget,
  manifest: Manifest,
  signer: SignerEntry,
): Promise<string> {
  const key = toHex(signer.publicKey)
  const reports = await withOperatorAccess(target, undefined, ({ client, endpoints }) =>
    surveySigners(client, endpoints, manifest),
  )
  const views = reports.filter(({ publicKey, signers }) => publicKey !== key && signers)
  const addresses = views.map(({ signers }) => signers?.find(({ publicKey }) => publicKey === key)?.address)
  const needed = target.api === undefined ? Math.floor((manifest.n - 1) / 2) + 1 : 1
  const agreed = addresses.find((address) => address && addresses.filter((one) => one === address).length >= needed)
  if (typeof agreed === 'string') return agreed
  throw new MusigError(
    'BAD_INPUT',
    `too few signers report the same address for ${signer.name}; give the new signer’s address: --replace ${signer.name}=wss://HOST:PORT`,
  )
}

/**
 * Submits an approved proposal to the signers. For a known cluster, also saves the new manifest in
 * the cluster's folder. Throws the errors of `submitReconfiguration`.
 */
export async function applyProposal(
  target: OperatorTarget,
  { proposal, approvals, crypto }: { proposal: Proposal; approvals: Approvals; crypto: Crypto },
  signal: AbortSignal,
  options: Omit<ReconfigurationOptions, 'signal'> = {},
): Promise<AppliedStep> {
  const access = clientOf(target)
  const { client, endpoints } = access
  signal.addEventListener('abort', () => client.close(), { once: true })
  try {
    const cluster = target.api === undefined ? target.cluster : undefined
    await checkCallerKeepsAccess(access, proposal)
    const present = async (): Promise<Manifest> => {
      const { manifest, claimedEpoch } = await poll(access)
      return manifest ?? fallbackManifest(access, claimedEpoch)
    }
    const check = (reports: readonly Report[]): void => {
      const warning = checkAgainstSigners(proposal, endpoints, reports)
      if (warning !== undefined) options.warn?.(warning)
    }
    const context = { ...options, ...access, signal, crypto, cluster, fetchManifest: present, check }
    const applied = await submitReconfiguration(context, proposal, approvals)
    if (cluster !== undefined && (await isGenuine(access, proposal, applied.manifest))) {
      const folder = new ClusterFolder(target.home, cluster)
      await withLock(target.home, folder, () => recordEpoch(folder, folder.read(), applied.manifest))
    }
    return applied
  } finally {
    client.close()
  }
}

/**
 * Whether the manifest `last`, to which a proposal has led, may be saved. The approvals show
 * that a proposal is genuine only if it starts from a trusted manifest, and under retention they do
 * not cover the epoch in which it was applied. In other cases most signers must confirm the result.
 */
async function isGenuine(access: SignerAccess, proposal: Proposal, last: Manifest): Promise<boolean> {
  const startsFromStored = proposal.manifest.manifestId === access.stored?.manifestId
  if (startsFromStored && nextManifestOf(proposal).manifestId === last.manifestId) return true
  const { manifest, isConfirmed } = await poll(access)
  return isConfirmed && manifest !== undefined && renewedTo(last, manifest) !== undefined
}

/**
 * Throws `BAD_INPUT` if the proposal evicts the only signer that accepts the caller's token. That
 * signer could not report the result.
 */
async function checkCallerKeepsAccess({ client, endpoints }: SignerAccess, { step }: Proposal): Promise<void> {
  const statuses = await Promise.all(
    currentSigners(endpoints).map((from) =>
      readSignerStatus(client, { from, timeoutMs: RESPONSE_TIMEOUT_MS }).catch(() => undefined),
    ),
  )
  const [one, ...more] = statuses.filter((status) => !!status)
  if (one && more.length === 0 && leavingKeysOf(step).includes(one.publicKey))
    throw new MusigError(
      'BAD_INPUT',
      `the signer of ${one.name} leaves with this change; give the approvals to an operator whose signer stays`,
    )
}

/**
 * Asks the signer with this public key whether its operator should approve a proposal, if that is
 * an upgrade or repair. Returns a warning. Throws the errors of `checkBeforeApproval`.
 */
export async function checkWithOwnSigner(
  target: OperatorTarget,
  { manifest, step }: Proposal,
  publicKey: Uint8Array,
): Promise<string | undefined> {
  if (!isMachineStep(step)) return undefined
  const reports = await withOperatorAccess(target, undefined, ({ client, endpoints }) =>
    surveySigners(client, endpoints, manifest),
  ).catch((error: unknown) => {
    // An operator may approve on a machine that knows no cluster.
    if (error instanceof MusigError && error.code === 'NOT_FOUND' && target.api === undefined) return []
    throw error
  })
  return checkBeforeApproval(
    step,
    reports.find((report) => report.publicKey === toHex(publicKey)),
  )
}

/** Runs `work` with a client for the target. The client is closed if the signal aborts. */
export async function withOperatorAccess<T>(
  target: OperatorTarget,
  signal: AbortSignal | undefined,
  work: (access: ClusterAccess) => Promise<T>,
): Promise<T> {
  const access = clientOf(target)
  signal?.addEventListener('abort', () => access.client.close(), { once: true })
  try {
    if (target.api === undefined) await refuseRunningCopy(new ClusterFolder(target.home, target.cluster))
    return await work(access)
  } finally {
    access.client.close()
  }
}

/** A client and the signer APIs that the client can query. */
interface SignerAccess extends ClusterAccess {
  /** The latest manifest in the cluster's folder; undefined if the operator named one API. */
  stored: Manifest | undefined
}

function clientOf({ home, cluster, api, tokenFile }: OperatorTarget): SignerAccess {
  if (api === undefined) {
    const folder = new ClusterFolder(home, cluster)
    const record = folder.read()
    const stored = folder.manifest(record)
    return {
      client: new Client({ clusterFile: folder.file }),
      endpoints: endpointsOf(record),
      peers: record.peers.map(({ index }) => index),
      stored,
    }
  }
  const token = tokenFile === undefined ? undefined : readToken(tokenFile)
  const url = loopbackUrl(api, 'the API').origin
  return {
    client: new Client({ addresses: [url], token, verify: false }),
    endpoints: [{ url, publicKey: undefined, withholdsVotes: false }],
    peers: [],
    stored: undefined,
  }
}

function poll({ client, endpoints, stored }: SignerAccess): Promise<ManifestPoll> {
  return pollManifest(client, currentSigners(endpoints), stored, { endpoints })
}

/** Returns the manifest to work with if the signers have no majority for one. */
async function fallbackManifest({ client, stored }: SignerAccess, claimedEpoch: number | undefined): Promise<Manifest> {
  // If no signer responded, a second request throws the reason.
  if (stored && claimedEpoch === undefined) await client.manifest()
  return stored ?? client.manifest()
}
