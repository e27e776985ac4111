/** Reads and checks the files from which signers and peers are deployed, and describes them. */

import { existsSync } from 'node:fs'
import type { Bls } from '../../../base/bls/backend.js'
import { fromHex, type Id, toHex, utf8 } from '../../../base/bytes.js'
import { bytes, fromJson, object, uint } from '../../../base/codec.js'
import { getOrAdd } from '../../../base/collections.js'
import { MusigError } from '../../../base/errors.js'
import { digestOf } from '../../../base/hash.js'
import { manifestLines } from '../../../inspect/manifest/format-manifest.js'
import { accessDigestOf } from '../../../node/api/access/access-digest.js'
import { type Access, readAccess } from '../../../node/api/access/token-file.js'
import { machineFileName, readMachineCode } from '../../../node/execution/machine-code.js'
import { checkAddressFile, readAddressBook, readAddresses, readJsonFile } from '../../../node/process/config-files.js'
import { socketOf } from '../../../node/process/validate-advertised-addresses.js'
import { requireGenesisManifest } from '../../../node/signer/signer-config.js'
import { displayName, isMachineFile, parseMachineName } from '../../../protocol/machines/state-machine-versions.js'
import type { MemberList } from '../../../protocol/members/member-list.js'
import { loadManifest, type Manifest } from '../../../protocol/model/manifest.js'
import { linkUrl } from '../../../system/address-validation.js'
import type { ClusterFiles } from './cluster-archive.js'
import { type GenesisState, type InitialValuesReview, initialValueLines } from './genesis-review.js'

/** A signer of the cluster, with the link address that its operator announced. */
export interface SignerAddress {
  publicKey: Uint8Array
  url: URL
}

export interface ClusterInputs {
  manifest: Manifest
  /** The signers of the manifest, then those that joined later. */
  allSigners: readonly SignerAddress[]
  /** The state machine files with which the nodes start. */
  machineFiles: readonly string[]
  /** The tokens and peers that the signers admit from the start. */
  access: Access
  /** The public key from which the operators of genesis signers derive their tokens. */
  exchangeKey: Uint8Array | undefined
}

/** The one signer that is deployed into a running cluster. */
export interface LateSigner {
  publicKey: Uint8Array
  /** The fingerprint of the archive, which the other operators know. */
  fingerprint?: string | undefined
  /** The rest is absent if the signers were not asked. */
  manifest?: Manifest
  list?: MemberList
  /** The API addresses that the other members have signed, by their public keys. */
  apis?: Map<Id, string>
}

/** A dishonest creator could make two archives with the same fingerprint in about 2^64 steps. */
const FINGERPRINT_BYTES = 16
/** The maximum length of a cluster's name, leaving room for the suffixes that the targets append. */
const MAX_NAME_LENGTH = 40
const operatorsCodec = object({ schema: uint(1), exchangeKey: bytes(32) })

/** Throws `NOT_FOUND`, `BAD_INPUT` or `BAD_ENCODING`. */
export async function readGenesisManifest(file: string, bls: Bls): Promise<Manifest> {
  const manifest = loadManifest(await readJsonFile(file), bls, file)
  requireGenesisManifest(manifest, file)
  return manifest
}

/** Reads the files that go with a manifest. Throws `NOT_FOUND`, `BAD_INPUT` or `BAD_ENCODING`. */
export async function readClusterInputs(manifest: Manifest, files: ClusterFiles): Promise<ClusterInputs> {
  const { machineFiles = [], access, operators } = files
  await checkMachineFiles(manifest, machineFiles)
  if (access !== undefined && !existsSync(access)) throw new MusigError('NOT_FOUND', `${access} does not exist`)
  const admitted = access === undefined ? { tokens: [], peers: [] } : readAccess(access)
  if (access !== undefined) checkTokensDiffer(admitted, access)
  return {
    manifest,
    machineFiles,
    allSigners: await readSignerAddresses(manifest, files.addresses),
    access: admitted,
    exchangeKey:
      operators === undefined
        ? undefined
        : fromJson(operatorsCodec, await readJsonFile(operators), operators).exchangeKey,
  }
}

/**
 * Returns the text that operators compare. It covers all that they take from the creator: the
 * manifest, which fixes the keys, the application and its genesis state, and the other inputs.
 */
export async function fingerprintOf(inputs: ClusterInputs): Promise<string> {
  const { manifest, allSigners, machineFiles, access, exchangeKey } = inputs
  const parts = [
    manifest.clusterId,
    allSigners.map(({ publicKey, url }) => `${toHex(publicKey)} ${url.origin}`).sort(),
    await identifyMachineFiles(machineFiles),
    accessDigestOf(access),
    exchangeKey && toHex(exchangeKey),
    ...orderOnSharedHosts(allSigners.slice(manifest.n)),
  ]
  return toHex(digestOf(utf8(JSON.stringify(parts))).subarray(0, FINGERPRINT_BYTES)).replace(/.{4}(?!$)/g, '$& ')
}

/**
 * A file's name decides whether its bytes are loaded as a module or started as a program. Of several
 * files with the same bytes, a deployment keeps only the last, so only that one counts.
 */
async function identifyMachineFiles(files: readonly string[]): Promise<string[]> {
  const codes = await Promise.all(files.map(async (file) => readMachineCode(await machineFileName(file), file)))
  return [...new Map(codes.map(({ kind, digest }) => [digest, `${kind} ${digest}`])).values()].sort()
}

/**
 * Returns the order of the added signers on each host that has several. That order decides which of
 * them has replaced another, and which API port each gets. Any other order may differ among operators.
 */
function orderOnSharedHosts(added: readonly SignerAddress[]): string[] {
  const byHost = new Map<string | undefined, string[]>()
  for (const { publicKey, url } of added) getOrAdd(byHost, socketOf(url).host, () => []).push(toHex(publicKey))
  return [...byHost.values()].flatMap((keys) => (keys.length > 1 ? keys.join(' ') : [])).sort()
}

/** What an operator reviews before running a cluster. */
export interface ClusterSummary {
  lines: string[]
  /** For each signer: its name, its address and the start of its public key. */
  signerRows: string[][]
  /** For each token or peer: its name, its role and the origins of its pages. */
  accessRows: string[][]
  fingerprint: string
  /** Null if the cluster has no genesis state, or its file is not at hand. */
  initialValues: InitialValuesReview | null
}

export async function summarize(inputs: ClusterInputs, genesis: GenesisState | undefined): Promise<ClusterSummary> {
  const { manifest, allSigners, access } = inputs
  return {
    lines: [...manifestLines(manifest), ...initialValueLines(manifest, genesis?.initialValues)],
    signerRows: allSigners.map(({ publicKey, url }, index) => [
      manifest.signers[index]?.name ?? '(added later)',
      url.origin,
      toHex(publicKey).slice(0, 16),
    ]),
    accessRows: [
      ...access.tokens.map(({ name, role, origins = [] }) => [name, role, origins.join(' ')]),
      ...access.peers.map(({ name }) => [name, 'peer', '']),
    ],
    fingerprint: await fingerprintOf(inputs),
    initialValues: genesis?.initialValues ?? null,
  }
}

/**
 * A signer uses the first entry of a token, but the fingerprint ignores the order of the entries.
 * Two operators could then give the token different roles. Throws `BAD_INPUT`.
 */
function checkTokensDiffer({ tokens }: Access, file: string): void {
  const names = new Map<string, string>()
  for (const { name, sha256 } of tokens) {
    const earlier = names.get(toHex(sha256))
    if (earlier !== undefined)
      throw new MusigError(
        'BAD_INPUT',
        `${file} lists one token twice, as “${earlier}” and as “${name}”; remove one entry, or ask the file’s sender to`,
      )
    names.set(toHex(sha256), name)
  }
}

/** Throws `BAD_INPUT` unless the nodes can start with these state machine files. */
async function checkMachineFiles({ name, machine }: Manifest, files: readonly string[]): Promise<void> {
  const digests = await Promise.all(files.map(machineFileName))
  if (isMachineFile(machine) && !digests.includes(parseMachineName(machine).machine))
    throw new MusigError(
      'BAD_INPUT',
      `“${name}” has the custom state machine ${displayName(machine)}; give that file with --machine-file, and repeat the flag for each upgrade and repair`,
    )
}

/** Returns the signers of the manifest, followed by those in the address file that joined later. */
async function readSignerAddresses(manifest: Manifest, file: string): Promise<SignerAddress[]> {
  const urls = await readAddresses(file, manifest)
  await checkAddressFile(file, manifest, linkUrl)
  const genesisSigners = manifest.signers.map(({ publicKey }, i) => ({ publicKey, url: new URL(urls[i] ?? '') }))
  const known = new Set(genesisSigners.map(({ publicKey }) => toHex(publicKey)))
  const others = [...(await readAddressBook(file, manifest))].filter(([publicKey]) => !known.has(publicKey))
  return [
    ...genesisSigners,
    ...others.map(([publicKey, url]) => ({ publicKey: fromHex(publicKey), url: new URL(url) })),
  ]
}

/** Returns a name that all targets accept: a lower-case letter, then letters, digits and dashes. */
export function toResourceName(name: string): string {
  const plain = name.toLowerCase().replace(/[^a-z0-9]+/g, '-')
  const short = plain.replace(/^[-0-9]+/, '').slice(0, MAX_NAME_LENGTH)
  return short.replace(/-$/, '') || 'musig'
}
