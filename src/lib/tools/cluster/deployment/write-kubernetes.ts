/**
 * Writes the files of a Kubernetes deployment. The pod template does not depend on the signers or
 * on the versions of the application. Kubernetes restarts every pod when the template changes, also
 * while one is down, which would take the quorum away.
 */

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type Document, isMap, isSeq } from 'yaml'
import { toHex } from '../../../base/bytes.js'
import { MusigError, present } from '../../../base/errors.js'
import { GENESIS_FILE } from '../../../node/execution/genesis-state.js'
import { ANNOUNCEMENTS_FILE } from '../../../node/members/member-files.js'
import { makePrivateFolder, writePrivateFile } from '../../../system/private-files.js'
import { missingPart, readDocuments } from './existing-deployment.js'
import {
  API_PORT,
  apiUrls,
  CONTAINER_CERTIFICATE,
  type DeploymentContext,
  LINKS_PORT,
  WEB_CERTIFICATE,
  writeAddressList,
  writeContainerFiles,
  writeMachineFiles,
  writeTemplate,
} from './write-manifest-and-secrets.js'
import { fillTemplate, type Values, yamlText } from './yaml-template.js'

export const OBJECTS = 'signers.yaml'
export const KUSTOMIZATION = 'kustomization.yaml'
/** The addresses of the APIs for clients outside Kubernetes. */
export const PUBLIC_APIS = 'public-api.json'
export const POD = ['spec', 'template', 'spec']
export const ARGS = [...POD, 'containers', 0, 'args']
export const CERTIFICATE_FLAG = `--web-certificate=/run/secrets/${WEB_CERTIFICATE}`

/** The pods that may open links: those of the signers' namespace, and musig's peers in any other. */
const LOCAL_SOURCES = [
  { podSelector: {} },
  { namespaceSelector: {}, podSelector: { matchLabels: { 'app.kubernetes.io/name': 'musig' } } },
]

/** Whether remote signers or browsers must reach each pod. */
function isExposed({ numbers, webCertificate }: DeploymentContext): boolean {
  return numbers.includes(undefined) || webCertificate !== undefined
}

/** `pods.sh replace` deletes a pod's volumes, and does so only once for each of these marks. */
async function markReplacedPods({ deployed, existing, draft }: DeploymentContext): Promise<void> {
  for (const { name, key } of deployed) {
    const before = existing?.running.find((signer) => signer.name === name)
    if (!before || before.publicKey === toHex(key.publicKey)) continue
    await makePrivateFolder(join(draft, 'replaced'))
    await writePrivateFile(join(draft, 'replaced', name), `${before.publicKey}\n`)
  }
}

/** Makes a kustomization create its namespace. */
export async function addNamespaceObject(
  kustomization: Document,
  namespace: string,
  work: Pick<DeploymentContext, 'templates' | 'draft'>,
): Promise<void> {
  await writePrivateFile(
    join(work.draft, 'namespace.yaml'),
    yamlText(await fill(work, 'namespace.yaml', { namespace })),
  )
  kustomization.addIn(['resources'], 'namespace.yaml')
}

/** Whether a pod without a store waits for `pods.sh`, instead of starting with an empty one. */
export function waitsForStore({
  manifest,
  machineFiles,
  deployed,
  existing,
}: Omit<DeploymentContext, 'draft'>): boolean {
  const hasAddedSigner = deployed.some(({ index }) => index >= manifest.n)
  return manifest.genesisState !== undefined || machineFiles.length > 0 || hasAddedSigner || existing !== undefined
}

/** Returns the namespace that a deployment's folder names, if any. */
export async function readNamespace(folder: string): Promise<string | undefined> {
  const [kustomization] = await readDocuments(join(folder, KUSTOMIZATION))
  return kustomization.get('namespace')?.toString()
}

export async function writeKubernetes(work: DeploymentContext): Promise<void> {
  const { allSigners, numbers, name, namespace, draft, existing } = work
  // While a pod is missing, the short name bank-1.bank would be looked up on the internet.
  const domain = namespace === undefined ? name : `${name}.${namespace}.svc`
  const addresses = allSigners.map(({ url }, index) =>
    numbers[index] === undefined ? url : new URL(`wss://${name}-${numbers[index]}.${domain}:${LINKS_PORT}`),
  )
  const announced = allSigners.map(({ url }) => url)
  const publicApis = isExposed(work) ? apiUrls(announced) : undefined
  const outside = publicApis && { links: numbers.includes(undefined) ? announced : addresses, apis: publicApis }
  const secrets = await writeContainerFiles(work, addresses, apiUrls(addresses), outside)
  if (publicApis) await writeAddressList(join(draft, PUBLIC_APIS), allSigners, publicApis)
  await markReplacedPods(work)
  await writeMachineFiles(join(draft, 'config'), work, '/etc/musig')
  await writePrivateFile(join(draft, 'config', 'start-mode'), waitsForStore(work) ? 'manual\n' : 'automatic\n')
  await writeTemplate(work, 'deploy/pods.sh')
  const generated = await generateObjects(work)
  const objects = existing ? await updateObjects(join(existing.folder, OBJECTS), generated, work) : generated
  const args = findObject(objects, 'StatefulSet', name)?.getIn(ARGS)
  if (work.webCertificate !== undefined && isSeq(args) && !args.toJSON().includes(CERTIFICATE_FLAG))
    args.add(CERTIFICATE_FLAG)
  await writePrivateFile(join(draft, OBJECTS), yamlText(objects))
  await writePrivateFile(
    join(draft, KUSTOMIZATION),
    yamlText([withAnnouncements(await kustomizationOf(work, secrets), name)]),
  )
}

/** Puts the signers' announcements into the ConfigMap that has their addresses. */
function withAnnouncements(kustomization: Document, name: string): Document {
  const generators = kustomization.get('configMapGenerator')
  const generator = isSeq(generators) && generators.items.find((item) => isMap(item) && item.get('name') === name)
  const files = isMap(generator) && generator.get('files')
  if (!isSeq(files)) throw missingPart(KUSTOMIZATION, `configMapGenerator ${name} with files`)
  if (!files.toJSON().includes(`config/${ANNOUNCEMENTS_FILE}`)) files.add(`config/${ANNOUNCEMENTS_FILE}`)
  return kustomization
}

/** Fills a template of `templates/deploy`. */
export async function fill(
  { templates }: Pick<DeploymentContext, 'templates'>,
  template: string,
  values: Values,
): Promise<Document[]> {
  return fillTemplate(await readFile(join(templates, 'deploy', template), 'utf8'), values)
}

export function findObject(objects: readonly Document[], kind: unknown, name: unknown): Document | undefined {
  return objects.find((object) => object.get('kind') === kind && object.getIn(['metadata', 'name']) === name)
}

async function generateObjects(work: DeploymentContext): Promise<Document[]> {
  const { manifest, allSigners, numbers, deployed, name, image } = work
  const hasRemoteSigners = numbers.includes(undefined)
  const objects = await fill(work, OBJECTS, {
    ...{ name, image, count: deployed.length },
    mayBeAway: Math.min(deployed.length, manifest.n - manifest.quorum),
    linked: hasRemoteSigners ? [] : LOCAL_SOURCES,
  })
  if (work.sharesHosts) findObject(objects, 'StatefulSet', name)?.deleteIn([...POD, 'affinity'])
  if (manifest.genesisState)
    findObject(objects, 'StatefulSet', name)?.addIn(ARGS, `--genesis=/var/lib/musig/${GENESIS_FILE}`)
  if (work.keepsHistory) addHistorySink(present(findObject(objects, 'StatefulSet', name), 'the StatefulSet'))
  for (const { index, key, name: member } of isExposed(work) ? deployed : []) {
    const port = Number(allSigners[index]?.url.port || 443)
    if (port === API_PORT)
      throw new MusigError(
        'BAD_INPUT',
        `the address of ${key.name} has port ${API_PORT}, which its Kubernetes service needs for the API; give it another port`,
      )
    objects.push(...(await fill(work, 'outside.yaml', { member, port })))
  }
  return objects
}

/** The history has its own volume, because replacing a signer deletes the other two. */
function addHistorySink(statefulSet: Document): void {
  const [name, mountPath] = ['epochs', '/var/lib/musig-epochs']
  statefulSet.addIn(ARGS, `--sink=history:${mountPath}`)
  for (const list of ['containers', 'initContainers'])
    statefulSet.addIn([...POD, list, 0, 'volumeMounts'], { name, mountPath })
  statefulSet.addIn(['spec', 'volumeClaimTemplates'], {
    metadata: { name },
    spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '20Gi' } } },
  })
}

/**
 * Returns the operator's objects with the new number of pods, and with what remote signers need to
 * reach each pod.
 */
async function updateObjects(
  file: string,
  generated: Document[],
  { name, deployed, numbers, existing }: DeploymentContext,
): Promise<Document[]> {
  const objects = await readDocuments(file)
  const spec = findObject(objects, 'StatefulSet', name)?.get('spec')
  if (!isMap(spec)) throw missingPart(file, `StatefulSet ${name}`)
  spec.set('replicas', deployed.length)
  const port = ['spec', 'ports', 0, 'port']
  for (const signer of deployed) {
    const [service, wanted] = [objects, generated].map((list) => findObject(list, 'Service', signer.name))
    if (wanted && !service) objects.push(wanted)
    if (wanted && service?.hasIn(port)) service.setIn(port, wanted.getIn(port))
  }
  const [policy, sources] = [findObject(objects, 'NetworkPolicy', name), ['spec', 'ingress', 0, 'from']]
  if (!existing?.hasRemoteSigners && numbers.includes(undefined) && policy?.hasIn(sources)) policy.setIn(sources, [])
  return objects
}

async function kustomizationOf(work: DeploymentContext, secrets: readonly string[]): Promise<Document> {
  const { name, namespace, deployed, existing } = work
  const keyFiles = deployed.flatMap((signer) => [`keys/${signer.name}.json`, `keys/${signer.name}.credential`]).sort()
  const secretFiles = secrets.map((file) => `secrets/${file}`)
  if (work.webCertificate !== undefined) secretFiles.push(CONTAINER_CERTIFICATE)
  if (!existing) {
    const document = present(
      (await fill(work, KUSTOMIZATION, { name, objects: OBJECTS, keyFiles, secretFiles }))[0],
      'the kustomization',
    )
    if (namespace === undefined) return document
    document.set('namespace', namespace)
    await addNamespaceObject(document, namespace, work)
    return document
  }
  const file = join(existing.folder, KUSTOMIZATION)
  const [document] = await readDocuments(file)
  const generators = document.get('secretGenerator')
  const filesOf = (secret: string) => {
    const generator = isSeq(generators) && generators.items.find((item) => isMap(item) && item.get('name') === secret)
    const files = isMap(generator) && generator.get('files')
    if (!isSeq(files)) throw missingPart(file, `secretGenerator ${secret} with files`)
    return files
  }
  filesOf(`${name}-keys`).items = keyFiles
  const shared = filesOf(`${name}-secrets`)
  for (const secret of secretFiles) if (!shared.toJSON().includes(secret)) shared.add(secret)
  return document
}
