/**
 * Writes the folder with which an operator runs signers on a deployment target: Compose, Kubernetes
 * or systemd. The deployment contains the signers whose keys are in the local keyring.
 * `write-manifest-and-secrets.ts` writes the files that all targets need, and `templates/deploy`
 * has the templates of each target.
 */
import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { toHex } from '../../../base/bytes.js'
import { MusigError, present } from '../../../base/errors.js'
import { excerpt, listOf } from '../../../base/normalize-user-input.js'
import { retentionText } from '../../../base/retention-period.js'
import { timeBoundText } from '../../../base/time.js'
import { readAccess } from '../../../node/api/access/token-file.js'
import { GENESIS_FILE } from '../../../node/execution/genesis-state.js'
import { listMachineFiles } from '../../../node/execution/machine-files.js'
import { checkGenesisApproved } from '../../../node/keys/manifest-approvals.js'
import { ownTokenNames } from '../../../protocol/members/entries.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import { readPrivateBytes } from '../../../system/private-files.js'
import { type OrderMode, orderModeOf } from '../order-mode.js'
import { checkWebCertificate } from './check-web-certificate.js'
import type { ClusterFiles } from './cluster-archive.js'
import {
  type ClusterInputs,
  type ClusterSummary,
  readGenesisManifest,
  summarize,
  toResourceName,
} from './cluster-inputs.js'
import { PAGE_TOKEN } from './customers-token.js'
import { type ExistingDeployment, readExistingDeployment, writeThroughDraft } from './existing-deployment.js'
import { findGenesisState } from './genesis-review.js'
import { chosenNumbers, numberInName, numberPods, numberServices } from './number-containers.js'
import { readProposedCluster } from './proposed-signers.js'
import { writeCompose } from './write-compose.js'
import { readNamespace, waitsForStore, writeKubernetes } from './write-kubernetes.js'
import {
  CONTAINER_CERTIFICATE,
  type DeploymentContext,
  findLocalKeys,
  writeTemplate,
} from './write-manifest-and-secrets.js'
import { CUSTOMERS_TOKEN, type OwnTokenContext } from './write-own-tokens.js'
import { writeSystemd } from './write-systemd.js'

/** The supported deployment targets. */
export const DEPLOYMENT_TARGETS = ['compose', 'kubernetes', 'systemd'] as const

export interface DeployOptions
  extends ClusterFiles,
    Pick<
      DeploymentContext,
      | 'ring'
      | 'crypto'
      | 'passphrase'
      | 'image'
      | 'namespace'
      | 'sharesHosts'
      | 'archive'
      | 'keepsHistory'
      | 'templates'
      | 'webCertificate'
      | 'late'
      | 'api'
    > {
  engine: (typeof DEPLOYMENT_TARGETS)[number]
  /** The archive's access file, even if `access` names another. */
  archiveAccess?: string | undefined
  /** The path of a proposal, whose added signer joins the addresses. */
  proposal?: string | undefined
  /**
   * Whether each systemd service has the name of its signer. Otherwise the services are numbered,
   * as the scripts expect that deploy from single files.
   */
  usesSignerNames?: boolean | undefined
  /**
   * The folder with the approvals of the manifest. If it is given, every signer must have approved.
   */
  approvals: string | undefined
  /** The retention period that the manifest must have, in seconds; 0: none; undefined: any. */
  retentionSeconds?: number | undefined
  /** The time bound that the manifest must have, in milliseconds; 0: none; undefined: any. */
  timeBoundMs?: number | undefined
  /** The order that the manifest must have; undefined: any. */
  order?: OrderMode | undefined
  /** The output folder to create. */
  out: string
  /** Whether `out` is a Compose or Kubernetes deployment, whose signers and application change. */
  update?: boolean | undefined
}

/** The folder that was written. */
export interface Deployment {
  folder: string
  /** The path of the Prometheus alert rules in the folder. */
  alertRules: string
  /** The path of the operator's own token for web pages; null if the folder has none. */
  customersToken: string | null
  /** The cluster's name on the deployment target. */
  name: string
  /** The deployed signers: index, name on the target, and key name. */
  signers: { index: number; name: string; key: string }[]
  /** The number of signers in the manifest. Signers that joined later have higher indexes. */
  n: number
  /** The number of signers that can be down without losing the quorum. */
  mayBeAway: number
  /** The manifest's retention period in seconds; null if it has none. */
  retentionSeconds: number | null
  /** The manifest's time bound in milliseconds; null if it has none. */
  timeBoundMs: number | null
  /** How the cluster orders transactions. */
  order: OrderMode
  /** Whether the folder holds a genesis state. */
  hasGenesisState: boolean
  /** The Kubernetes namespace; null if kubectl chooses it. */
  namespace: string | null
  /** Whether a pod without a store waits for `pods.sh`. */
  waitsForStore: boolean
  /** The names on the target that got a new signer, and those whose signer an update took out. */
  added: string[]
  removed: string[]
  summary: ClusterSummary
  warnings: string[]
}

/** The file name of the Prometheus alert rules, among the templates and in a deployment. */
const ALERT_RULES = 'alerts.yml'

/**
 * Writes the deployment folder atomically, or updates it file by file. Throws `NOT_FOUND`,
 * `BAD_INPUT`, `BAD_ENCODING` or `ALREADY_EXISTS`.
 */
export async function deploy({ engine, out, update = false, ...options }: DeployOptions): Promise<Deployment> {
  const folder = resolve(out)
  checkTarget({ ...options, engine, update }, folder)
  const manifest = await readGenesisManifest(options.manifest, options.crypto.bls)
  checkRetention(manifest, options.manifest, options.retentionSeconds)
  checkTimeBound(manifest, options.manifest, options.timeBoundMs)
  checkOrder(manifest, options.manifest, options.order)
  if (options.approvals !== undefined) await checkGenesisApproved(manifest, options.approvals, options.crypto.bls)
  const name = toResourceName(manifest.name)
  const existing = update
    ? await readExistingDeployment(folder, { target: engine, name, manifest, bls: options.crypto.bls })
    : undefined
  const inputs = existing ? await withKeptInputs(options, engine, folder) : options
  const given = await readProposedCluster(manifest, inputs, (url, known) => announcedAddressOf(url, known, existing))
  const cluster = { ...inputs, ...given, name, existing }
  const { deployed, numbers, leavers, warnings } = await placeSigners(engine, cluster)
  const onlyJoin = deployed.every(({ index }) => index >= manifest.n)
  const genesis = await findGenesisState(manifest, inputs, onlyJoin)
  const genesisFile = genesis?.file
  const summary = await summarize(given, genesis)
  summary.fingerprint = options.late?.fingerprint ?? summary.fingerprint
  if (options.api !== undefined && (engine !== 'systemd' || deployed.length > 1))
    throw new MusigError('BAD_INPUT', '--api is the address of one signer or peer under systemd; leave it out here')
  if (options.webCertificate !== undefined) {
    const urls = deployed.map(({ index }) => present(given.allSigners[index], 'a deployed signer').url)
    // Compose publishes each API on this machine.
    warnings.push(...(await checkWebCertificate(options.webCertificate, engine === 'compose' ? [] : urls)))
  }
  const tokens = chooseTokens({ ...options, engine, update }, given, deployed)
  const work = { ...cluster, ...tokens, genesisFile, deployed, numbers }
  await writeThroughDraft(folder, existing && leavers, async (draft) => {
    await WRITERS[engine]({ ...work, draft })
    await writeTemplate({ ...work, draft }, ALERT_RULES)
  })
  const added = deployed.filter(({ key }) => !existing?.numbers.has(toHex(key.publicKey)))
  const signers = deployed.map(({ index, name, key }) => ({ index, name, key: key.name }))
  return {
    folder,
    alertRules: join(folder, ALERT_RULES),
    customersToken: existsSync(join(folder, CUSTOMERS_TOKEN)) ? join(folder, CUSTOMERS_TOKEN) : null,
    name,
    signers,
    n: manifest.n,
    mayBeAway: manifest.n - manifest.quorum,
    retentionSeconds: manifest.retentionSeconds ?? null,
    timeBoundMs: manifest.timeBoundMs ?? null,
    order: orderModeOf(manifest),
    hasGenesisState: genesisFile !== undefined,
    namespace: inputs.namespace ?? null,
    waitsForStore: engine === 'kubernetes' && waitsForStore(work),
    added: added.map((signer) => signer.name),
    removed: leavers.map((signer) => signer.name),
    summary,
    warnings,
  }
}

/** Throws `ALREADY_EXISTS`, or `BAD_INPUT` for a setting that the target cannot have. */
export function checkTarget(
  {
    engine,
    update,
    image,
    namespace,
    sharesHosts,
  }: Pick<DeployOptions, 'engine' | 'update' | 'image' | 'namespace' | 'sharesHosts'>,
  folder: string,
): void {
  if (!update && existsSync(folder))
    throw new MusigError(
      'ALREADY_EXISTS',
      `${folder} exists already; give another folder with --out, or ${engine === 'systemd' ? 'remove it' : 'change this one with --update'}`,
    )
  if (!/^\w[\w./:@-]*$/.test(image))
    throw new MusigError('BAD_INPUT', `“${image}” is not a valid image name; give one such as registry.example/musig:1`)
  if (namespace !== undefined) checkNamespace(namespace, engine)
  if (sharesHosts && engine !== 'kubernetes')
    throw new MusigError('BAD_INPUT', `--share-hosts applies only to kubernetes; leave it out for ${engine}`)
}

/**
 * Decides which tokens the access file lists, and whether the operator gets tokens of its own. The only
 * operator of a cluster has the deployment's token, and that for pages from `manifest create`.
 */
function chooseTokens(
  { engine, update, late, usesSignerNames, access: file, archiveAccess }: Omit<DeployOptions, 'out'>,
  { manifest, access, exchangeKey, allSigners }: ClusterInputs,
  deployed: readonly { index: number }[],
): Pick<OwnTokenContext, 'access' | 'exchangeKey' | 'ownTokens'> {
  const without = (names: readonly string[]) => ({
    ...access,
    tokens: access.tokens.filter(({ name }) => !names.includes(name)),
  })
  const runsAll = !late && deployed.length >= manifest.n
  if (runsAll && engine !== 'systemd')
    return { access: without(exchangeKey ? manifest.signers.flatMap(ownTokenNames) : []), exchangeKey: undefined }
  const pages =
    archiveAccess === undefined ? undefined : readAccess(archiveAccess).tokens.find(({ name }) => name === PAGE_TOKEN)
  // The creator's token would belong to no member, and so outlast the creator's eviction.
  const dropsPageToken = !runsAll && !exchangeKey && file === archiveAccess
  const hasLists = allSigners.some(({ url }) => url.protocol === 'wss:')
  return {
    access: without(dropsPageToken ? [PAGE_TOKEN] : []),
    exchangeKey,
    ownTokens: !update && hasLists && (usesSignerNames || late) ? { pages } : undefined,
  }
}

/** Returns the address that was announced for the container at `url`, or else `url` itself. */
function announcedAddressOf(
  url: URL,
  known: ClusterInputs['allSigners'],
  existing: ExistingDeployment | undefined,
): URL {
  const holder = existing?.signerAt(url)
  return known.find(({ publicKey }) => toHex(publicKey) === holder)?.url ?? url
}

type Inputs = Omit<DeployOptions, 'engine' | 'out' | 'update'>

/** Completes the inputs of an update with those that the deployment's folder holds. */
async function withKeptInputs(given: Inputs, engine: DeployOptions['engine'], folder: string): Promise<Inputs> {
  const [genesis, file] = [join(folder, 'config', GENESIS_FILE), join(folder, 'secrets', 'passphrase')]
  const certificate = join(folder, CONTAINER_CERTIFICATE)
  const installed = listMachineFiles(join(folder, 'config')).map(({ path }) => path)
  return {
    ...given,
    machineFiles: [...installed, ...(given.machineFiles ?? [])],
    genesis: given.genesis ?? (existsSync(genesis) ? genesis : undefined),
    webCertificate: given.webCertificate ?? (existsSync(certificate) ? certificate : undefined),
    namespace: engine === 'kubernetes' ? await readNamespace(folder) : undefined,
    passphrase: existsSync(file) ? async () => ({ file, bytes: await readPrivateBytes(file) }) : given.passphrase,
  }
}

/** Names the signers whose keys are in the keyring, and finds those that an update takes out. */
async function placeSigners(
  engine: DeployOptions['engine'],
  cluster: Pick<DeploymentContext, 'manifest' | 'allSigners' | 'name' | 'ring' | 'archive' | 'existing' | 'late'> &
    Pick<DeployOptions, 'usesSignerNames'>,
) {
  const { manifest, allSigners, name, ring, archive = [], existing } = cluster
  const keys = await findLocalKeys(manifest.name, allSigners, ring, cluster.late?.publicKey)
  checkArchiveSigners(
    archive,
    keys.map(({ key }) => key.name),
    engine,
  )
  if (engine === 'compose' && !existing && keys.length < manifest.n)
    throw new MusigError(
      'BAD_INPUT',
      `${ring.folder} has the keys of ${keys.length} of ${manifest.n} signers, but Compose runs all signers on one machine; to deploy only these, use: musig deploy systemd`,
    )
  const staying = new Set(keys.map(({ key }) => toHex(key.publicKey)))
  const leavers = existing?.running.filter(({ publicKey }) => !staying.has(publicKey)) ?? []
  if (leavers.length > 1)
    throw new MusigError(
      'BAD_INPUT',
      `the update would remove the signers of ${listOf(leavers.map((signer) => signer.name))}, but only one may leave at a time; the keys of all that stay must be in ${ring.folder}, and their addresses in the address file`,
    )
  const local = keys.map((one) => ({ ...one, signerName: manifest.signers[one.index]?.name ?? one.key.name }))
  if (engine === 'systemd') {
    const names = serviceNames(name, local, cluster.usesSignerNames)
    const deployed = local.map((one, i) => ({ ...one, name: present(names[i], 'the name of a service') }))
    return { deployed, numbers: [], leavers, warnings: nameWarnings(manifest, deployed) }
  }
  const earlier =
    existing?.numbers ?? chosenNumbers(name, allSigners, local, engine === 'kubernetes' ? local.length : Infinity)
  const indexes = local.map(({ index }) => index)
  const numbers =
    engine === 'kubernetes' ? numberPods(name, allSigners, indexes, earlier) : numberServices(allSigners, earlier)
  const deployed = local.map((one) => ({ ...one, name: `${name}-${numbers[one.index]}` }))
  return { deployed, numbers, leavers, warnings: nameWarnings(manifest, deployed) }
}

/** Returns the names of systemd services: those of the signers if they are suitable, or else numbers. */
function serviceNames(
  cluster: string,
  local: readonly { index: number; signerName: string }[],
  usesSignerNames = false,
): string[] {
  const names = local.map(({ signerName }) => signerName)
  const isSuitable = (name: string) =>
    usesSignerNames ? /^[A-Za-z0-9][\w-]*$/.test(name) : numberInName(cluster, name) !== undefined
  return names.every(isSuitable) && new Set(names).size === names.length
    ? names
    : local.map(({ index }) => `${cluster}-${index}`)
}

/** Warns of each container or service that has the name of another signer than its own. */
function nameWarnings({ signers }: Manifest, deployed: readonly { name: string; signerName: string }[]): string[] {
  const taken = new Set([...signers.map(({ name }) => name), ...deployed.map(({ signerName }) => signerName)])
  return deployed
    .filter(({ name, signerName }) => name !== signerName && taken.has(name))
    .map(
      ({ name, signerName }) =>
        `${name} runs the signer ${signerName}, and not the signer ${name}; to evict or replace it, name ${signerName}`,
    )
}

/** Throws `BAD_INPUT` if the manifest has another retention period than the requested one. */
function checkRetention(manifest: Manifest, file: string, requested: number | undefined): void {
  if (requested === undefined || requested === (manifest.retentionSeconds ?? 0)) return
  const [agreed, wanted] = [manifest.retentionSeconds, requested].map(retentionText)
  const running = requested === 0 ? '' : `; for a running one: musig manifest propose --retention ${wanted}`
  throw new MusigError(
    'BAD_INPUT',
    `${file} has retention ${agreed}, not ${wanted}, and all signers must agree on it; for a new cluster, use: musig manifest create --retention ${wanted}${running}`,
  )
}

/** Throws `BAD_INPUT` if the manifest has another time bound than the requested one. */
function checkTimeBound(manifest: Manifest, file: string, requested: number | undefined): void {
  if (requested === undefined || requested === (manifest.timeBoundMs ?? 0)) return
  const [agreed, wanted] = [manifest.timeBoundMs, requested].map(timeBoundText)
  throw new MusigError(
    'BAD_INPUT',
    `${file} has the time bound ${agreed}, not ${wanted}, and a cluster keeps the bound that it was created with; for a new cluster, use: musig manifest create --time-bound ${wanted}`,
  )
}

/** Throws `BAD_INPUT` if the manifest has another order than the requested one. */
function checkOrder(manifest: Manifest, file: string, requested: OrderMode | undefined): void {
  if (requested === undefined || requested === orderModeOf(manifest)) return
  throw new MusigError(
    'BAD_INPUT',
    `${file} has the ${orderModeOf(manifest)} order, not the ${requested} one, and a cluster keeps the order that it was created with; for a new cluster, use: musig manifest create --order ${requested}`,
  )
}

function checkArchiveSigners(names: readonly string[], keys: readonly string[], engine: DeployOptions['engine']): void {
  if (names.length > 0 && engine !== 'systemd')
    throw new MusigError(
      'BAD_INPUT',
      `--archive applies only to systemd; for ${engine}, add --archive to a signer’s command in the written files`,
    )
  const unknown = names.find((name) => !keys.includes(name))
  if (unknown !== undefined)
    throw new MusigError(
      'BAD_INPUT',
      `--archive ${excerpt(unknown)} is not the key of a deployed signer; there are ${keys.join(', ')}`,
    )
}

function checkNamespace(namespace: string, engine: DeployOptions['engine']): void {
  if (engine !== 'kubernetes')
    throw new MusigError('BAD_INPUT', `--namespace applies only to kubernetes; leave it out for ${engine}`)
  if (!/^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/.test(namespace))
    throw new MusigError(
      'BAD_INPUT',
      `“${excerpt(namespace)}” is not a valid namespace; use 1 to 63 lower-case letters, digits and inner dashes`,
    )
}

const WRITERS: Record<DeployOptions['engine'], (work: DeploymentContext) => Promise<void>> = {
  compose: writeCompose,
  kubernetes: writeKubernetes,
  systemd: writeSystemd,
}
