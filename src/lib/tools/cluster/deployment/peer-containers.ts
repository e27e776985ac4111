/**
 * Writes the Compose service or the StatefulSet of a peer. Both come from the templates of signers,
 * so that a peer is confined, probed and given its application in the same way.
 */
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { Document, isMap, isSeq } from 'yaml'
import { present } from '../../../base/errors.js'
import { GENESIS_FILE } from '../../../node/execution/genesis-state.js'
import { writePrivateFile } from '../../../system/private-files.js'
import { toResourceName } from './cluster-inputs.js'
import { composeUser, giveMountsTo } from './compose-user.js'
import { readDocuments } from './existing-deployment.js'
import { numberInName } from './number-containers.js'
import { completeService } from './write-compose.js'
import { ARGS, addNamespaceObject, CERTIFICATE_FLAG, fill, findObject, KUSTOMIZATION, POD } from './write-kubernetes.js'
import { API_PORT, CONTAINER_CERTIFICATE, type DeploymentContext, writeTemplate } from './write-manifest-and-secrets.js'
import { yamlText } from './yaml-template.js'

export type PeerContainer = Pick<
  DeploymentContext,
  | 'manifest'
  | 'allSigners'
  | 'access'
  | 'machineFiles'
  | 'genesisFile'
  | 'name'
  | 'image'
  | 'namespace'
  | 'webCertificate'
  | 'templates'
  | 'draft'
> & { engine: 'compose' | 'kubernetes' | 'systemd'; api: URL }

/** The port of this machine on which Compose publishes a peer's API. */
const PUBLISHED_PORT = 7100
const COMPOSE_FILE = 'compose.yaml'
const OBJECTS = 'peer.yaml'

/** The address at which other programs reach the API of a peer in a container. */
export function peerApiOf(engine: 'compose' | 'kubernetes', name: string, namespace: string | undefined): string {
  if (engine === 'compose') return `https://127.0.0.1:${PUBLISHED_PORT}`
  return `https://${namespace === undefined ? name : `${name}.${namespace}.svc`}:${API_PORT}`
}

export async function writePeerService(work: PeerContainer, command: readonly string[]): Promise<void> {
  const { name, image, draft, manifest, allSigners } = work
  const values = { name, image, user: composeUser(draft), member: name, apiPort: PUBLISHED_PORT }
  const document = present((await fill(work, COMPOSE_FILE, values))[0], 'the Compose file')
  const set = (setting: string, value: unknown) =>
    document.setIn(['services', name, setting], document.createNode(value))
  set('command', command)
  set('volumes', [
    './config:/etc/musig:ro',
    `./keys/${name}.json:/run/musig/key.json:ro`,
    './secrets:/run/secrets:ro',
    `./data/${name}:/var/lib/musig`,
  ])
  document.deleteIn(['services', name, 'environment'])
  completeService(document, name, [], work.webCertificate !== undefined)
  // The names of the signers' services resolve only in the network of their own Compose project.
  const cluster = toResourceName(manifest.name)
  if (allSigners.some(({ url }) => numberInName(cluster, url.hostname) !== undefined))
    document.set('networks', document.createNode({ default: { name: `${cluster}_default`, external: true } }))
  await mkdir(join(draft, 'data', name), { recursive: true, mode: 0o700 })
  // The first line of the template describes the file of the signers.
  await saveService(work, document, yamlText([document]).replace(/^#.*/, '# One peer: docker compose up --detach'))
}

/** Gives the service in an existing folder the state machine files that it lacks. */
export async function updatePeerService(work: PeerContainer, folder: string, flags: readonly string[]): Promise<void> {
  const [document] = await readDocuments(join(folder, COMPOSE_FILE))
  completeService(document, work.name, flags, false)
  await saveService(work, document)
}

async function saveService(
  { name, draft }: PeerContainer,
  document: Document,
  text = yamlText([document]),
): Promise<void> {
  await writePrivateFile(join(draft, COMPOSE_FILE), text)
  await giveMountsTo(document.getIn(['services', name, 'user']), draft)
}

export async function writePeerPod(
  work: PeerContainer,
  args: readonly string[],
  secrets: readonly string[],
): Promise<void> {
  const { name, image, namespace, draft, manifest, allSigners } = work
  const hasCertificate = work.webCertificate !== undefined
  const objects = await fill(work, 'signers.yaml', { name, image, count: 1, mayBeAway: 1, linked: [] })
  const statefulSet = present(findObject(objects, 'StatefulSet', name), 'the StatefulSet')
  const service = present(findObject(objects, 'Service', name), 'the service')
  const flags = [
    ...args,
    '--machine-workers=4',
    ...(manifest.genesisState ? [`--genesis=/var/lib/musig/${GENESIS_FILE}`] : []),
    ...(hasCertificate ? [CERTIFICATE_FLAG] : []),
  ]
  statefulSet.setIn(ARGS, statefulSet.createNode(flags))
  removeSignerParts(statefulSet, service)
  // The template's comments are about signers.
  const plain = [service, statefulSet].map((object) => new Document(object.toJS(), { version: '1.1' }))
  await writePrivateFile(join(draft, OBJECTS), plain.map((object) => `---\n${yamlText([object])}`).join(''))
  await writePrivateFile(join(draft, 'config', 'start-mode'), 'manual\n')
  await writeTemplate(work, 'deploy/pods.sh')
  const secretFiles = [...secrets, ...(hasCertificate ? [CONTAINER_CERTIFICATE] : [])]
  const values = { name, objects: OBJECTS, keyFiles: [`keys/${name}-0.json`], secretFiles }
  const kustomization = present((await fill(work, KUSTOMIZATION, values))[0], 'the kustomization')
  if (namespace !== undefined) kustomization.set('namespace', namespace)
  // Deleting the peer must not delete the namespace of the signers.
  const isShared = allSigners.some(({ url }) => url.hostname.endsWith(`.${namespace}.svc`))
  if (namespace !== undefined && !isShared) await addNamespaceObject(kustomization, namespace, work)
  await writePrivateFile(join(draft, KUSTOMIZATION), yamlText([kustomization]))
}

/** A peer accepts no links, has no rollback-protection file, and can share a host. */
function removeSignerParts(statefulSet: Document, service: Document): void {
  const remove = (object: Document, path: readonly unknown[], field: readonly string[], value: string): void => {
    const list = object.getIn(path)
    if (isSeq(list)) list.items = list.items.filter((item) => !isMap(item) || item.getIn(field) !== value)
  }
  const container = [...POD, 'containers', 0]
  statefulSet.setIn([...container, 'name'], 'peer')
  remove(service, ['spec', 'ports'], ['name'], 'links')
  remove(statefulSet, [...container, 'ports'], ['name'], 'links')
  remove(statefulSet, [...container, 'env'], ['name'], 'MUSIG_PASSPHRASE_FILE')
  remove(statefulSet, [...container, 'volumeMounts'], ['mountPath'], '/run/musig/credential')
  for (const list of ['containers', 'initContainers'])
    remove(statefulSet, [...POD, list, 0, 'volumeMounts'], ['name'], 'history')
  remove(statefulSet, ['spec', 'volumeClaimTemplates'], ['metadata', 'name'], 'history')
  for (const setting of ['affinity', 'topologySpreadConstraints']) statefulSet.deleteIn([...POD, setting])
}
