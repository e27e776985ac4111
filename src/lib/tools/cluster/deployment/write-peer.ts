/**
 * Writes the folder with which an operator runs one peer and its sinks on a deployment target. The
 * peer's key is created here, so that the signers can admit it before its first start.
 */
import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { Readable } from 'node:stream'
import { toHex } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { excerpt } from '../../../base/normalize-user-input.js'
import { newToken } from '../../../node/api/access/token-digests.js'
import { listMachineFiles } from '../../../node/execution/machine-files.js'
import { createPeerKey, readPeerKey } from '../../../node/keys/peer-key.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import { apiUrl, hostOf } from '../../../system/address-validation.js'
import { copyPrivateFile, makePrivateFolder, writePrivateFile } from '../../../system/private-files.js'
import { linkCertificate } from '../../../system/tls/link-certificate.js'
import { checkWebCertificate } from './check-web-certificate.js'
import { type ClusterSummary, readGenesisManifest, summarize, toResourceName } from './cluster-inputs.js'
import { writeThroughDraft } from './existing-deployment.js'
import { findGenesisState } from './genesis-review.js'
import { type PeerContainer, peerApiOf, updatePeerService, writePeerPod, writePeerService } from './peer-containers.js'
import { findReachWarnings } from './peer-reach.js'
import { relocateSinks } from './peer-sinks.js'
import { readProposedCluster } from './proposed-signers.js'
import { checkTarget, type DeployOptions } from './write-deployment.js'
import { readNamespace } from './write-kubernetes.js'
import {
  CONTAINER_CERTIFICATE,
  WEB_CERTIFICATE,
  writeConfig,
  writeContainerCertificate,
  writeMachineFiles,
  writeTemplate,
} from './write-manifest-and-secrets.js'

export interface PeerOptions extends DeployOptions {
  name: string
  /** The sinks, in the syntax of `--sink`. */
  sinks: readonly string[]
  /** The address of the API under systemd. */
  api: string | undefined
}

/** The folder that was written. */
export interface PeerDeployment {
  folder: string
  name: string
  /** The peer's public key, which the signers must admit. */
  key: string
  /** The address of its API. */
  api: string
  namespace: string | null
  summary: ClusterSummary
  warnings: string[]
}

type PeerWork = PeerContainer & Pick<PeerOptions, 'crypto' | 'sinks'>

const SYSTEMD_API = 'http://127.0.0.1:7100'

/** Throws `NOT_FOUND`, `BAD_INPUT`, `BAD_ENCODING` or `ALREADY_EXISTS`. */
export async function deployPeer(options: PeerOptions): Promise<PeerDeployment> {
  const { engine, name, update, crypto, webCertificate } = options
  const folder = resolve(options.out)
  checkTarget(options, folder)
  const manifest = await readGenesisManifest(options.manifest, crypto.bls)
  checkPeer(options, manifest)
  if (update) await checkExistingPeer(options, folder, manifest)
  const kept = update ? listMachineFiles(join(folder, 'config')).map(({ path }) => path) : []
  const given = await readProposedCluster(manifest, {
    ...options,
    machineFiles: [...kept, ...(options.machineFiles ?? [])],
  })
  const genesis = update ? undefined : await findGenesisState(manifest, options, false)
  const summary = await summarize(given, genesis)
  const namespace = update && engine === 'kubernetes' ? await readNamespace(folder) : options.namespace
  const api = apiUrl(engine === 'systemd' ? (options.api ?? SYSTEMD_API) : peerApiOf(engine, name, namespace), '--api')
  const warnings =
    webCertificate === undefined ? [] : await checkWebCertificate(webCertificate, engine === 'systemd' ? [api] : [])
  // The signers' tokens give no access to a peer, whose operator decides who reads from it.
  const access = { tokens: [], peers: [] }
  const work = { ...options, ...given, access, genesisFile: genesis?.file, namespace, api }
  if (engine === 'kubernetes') warnings.push(...(await findReachWarnings(work, options.manifest)))
  await writeThroughDraft(folder, update ? [] : undefined, (draft) => {
    if (engine === 'systemd') return writePeerUnit({ ...work, draft })
    return update ? updatePeerContainer({ ...work, draft }, folder) : writePeerContainer({ ...work, draft })
  })
  const key = await readPeerKey(join(folder, keyPathOf(options)), crypto.ed25519)
  return { folder, name, key: toHex(key.linkKey), api: api.origin, namespace: namespace ?? null, summary, warnings }
}

function checkPeer({ name, engine, api }: PeerOptions, manifest: Manifest): void {
  if (toResourceName(name) !== name)
    throw new MusigError(
      'BAD_INPUT',
      `“${excerpt(name)}” is not a valid name for a peer; use up to 40 lower-case letters, digits and inner dashes, beginning with a letter`,
    )
  if (name === toResourceName(manifest.name))
    throw new MusigError('BAD_INPUT', `the signers have the name ${name}; give the peer another one`)
  if (api !== undefined && engine !== 'systemd')
    throw new MusigError('BAD_INPUT', `--api applies only to systemd; leave it out for ${engine}`)
}

async function checkExistingPeer(options: PeerOptions, folder: string, manifest: Manifest): Promise<void> {
  const { engine, name, crypto, webCertificate } = options
  if (engine === 'systemd')
    throw new MusigError(
      'BAD_INPUT',
      `--update applies only to compose and kubernetes; for systemd, change the files in /etc/musig-peer/${name}`,
    )
  if (!existsSync(join(folder, keyPathOf(options))) || !existsSync(join(folder, PEER_MARKS[engine])))
    throw new MusigError('BAD_INPUT', `${folder} is not the folder that “musig deploy ${engine} --peer ${name}” wrote`)
  const file = join(folder, 'config', 'manifest.json')
  if ((await readGenesisManifest(file, crypto.bls)).clusterId !== manifest.clusterId)
    throw new MusigError('BAD_INPUT', `${folder} belongs to another cluster; its genesis manifest is ${file}`)
  if (webCertificate !== undefined && !existsSync(join(folder, CONTAINER_CERTIFICATE)))
    throw new MusigError(
      'BAD_INPUT',
      `the peer in ${folder} has no certificate to renew; write a new folder with --web-certificate`,
    )
}

/** A file that only the folders of one target have. */
const PEER_MARKS = { compose: 'compose.yaml', kubernetes: 'peer.yaml' }

/** `pods.sh` knows a pod by its file in `keys`. */
function keyPathOf({ engine, name }: Pick<PeerOptions, 'engine' | 'name'>): string {
  return { systemd: `${name}/key.json`, compose: `keys/${name}.json`, kubernetes: `keys/${name}-0.json` }[engine]
}

/** Writes the peer's key, its token, and the certificate with which programs recognize its API. */
async function writeIdentity(work: PeerWork, tokenPath: string): Promise<void> {
  const { draft, api, crypto } = work
  const key = await createPeerKey(join(draft, keyPathOf(work)), crypto.ed25519)
  await writePrivateFile(join(draft, tokenPath), `${newToken().token}\n`)
  if (api.protocol !== 'https:') return
  await writePrivateFile(join(draft, 'api.pem'), linkCertificate(key.linkSecretKey, [hostOf(api)]).cert)
}

async function writePeerUnit(work: PeerWork): Promise<void> {
  const { name, draft, api, allSigners, webCertificate } = work
  const [folder, installed] = [join(draft, name), `/etc/musig-peer/${name}`]
  const place = { secrets: installed, data: `/var/lib/musig-peer/${name}`, isContainer: false }
  const { sinks, secrets } = await relocateSinks(work.sinks, place)
  await writeConfig(
    folder,
    work,
    allSigners.map(({ url }) => url),
  )
  await writeIdentity(work, `${name}/token`)
  for (const [file, content] of secrets) await writePrivateFile(join(folder, file), Readable.from([content]))
  if (webCertificate !== undefined) await copyPrivateFile(webCertificate, join(folder, WEB_CERTIFICATE))
  const flags = [
    `--key=${installed}/key.json`,
    `--token-file=${installed}/token`,
    ...(api.protocol === 'https:' ? [`--access=${installed}/access.json`] : []),
    ...(webCertificate === undefined ? [] : [`--web-certificate=${installed}/${WEB_CERTIFICATE}`]),
    ...sinks.map((sink) => `--sink=${sink}`),
    ...(await writeMachineFiles(folder, work, installed)),
  ]
  await writePrivateFile(
    join(folder, 'environment'),
    `MUSIG_PEER_API=${api.origin}\nMUSIG_PEER_FLAGS=${flags.join(' ')}\n`,
  )
  await writeTemplate(work, 'musig-peer@.service')
  await writeTemplate(work, 'deploy/install.sh')
}

/** Writes the files that an update replaces, and returns the flags for the state machine's files. */
async function writeContainerConfig(work: PeerWork): Promise<string[]> {
  const config = join(work.draft, 'config')
  await writeConfig(
    config,
    work,
    work.allSigners.map(({ url }) => url),
  )
  await writeContainerCertificate(work)
  return writeMachineFiles(config, work, '/etc/musig')
}

async function writePeerContainer(work: PeerWork): Promise<void> {
  const { engine, draft, api } = work
  const place = { secrets: '/run/secrets', data: '/var/lib/musig', isContainer: true }
  const { sinks, secrets } = await relocateSinks(work.sinks, place)
  const machineFlags = await writeContainerConfig(work)
  for (const folder of ['keys', 'secrets']) await makePrivateFolder(join(draft, folder))
  await writeIdentity(work, 'secrets/token')
  for (const [file, content] of secrets) await writePrivateFile(join(draft, 'secrets', file), Readable.from([content]))
  const args = [
    ...['peer', 'start', '--manifest=/etc/musig/manifest.json', '--addresses=/etc/musig/addresses.json'],
    ...['--access=/etc/musig/access.json', '--key=/run/musig/key.json', '--token-file=/run/secrets/token'],
    ...['--store=/var/lib/musig/store', `--api=${api.origin}`, '--api-listen=:7443'],
    ...sinks.map((sink) => `--sink=${sink}`),
  ]
  const secretFiles = ['token', ...secrets.keys()].map((file) => `secrets/${file}`)
  await (engine === 'compose'
    ? writePeerService(work, [...args, ...machineFlags])
    : writePeerPod(work, args, secretFiles))
}

async function updatePeerContainer(work: PeerWork, folder: string): Promise<void> {
  const machineFlags = await writeContainerConfig(work)
  await (work.engine === 'compose'
    ? updatePeerService(work, folder, machineFlags)
    : writeTemplate(work, 'deploy/pods.sh'))
}
