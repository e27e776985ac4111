/**
 * Writes the files of a Kubernetes deployment. The pod template does not depend on the signers or
 * on the versions of the application. Kubernetes restarts every pod when the template changes, also
 * while one is down, which would take the quorum away.
 */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type Document, isMap, isSeq } from 'yaml'
import { MusigError, present } from '../../base/errors.js'
import { GENESIS_FILE } from '../../execution/genesis-state.js'
import { writePrivateFile } from '../../system/private-files.js'
import { missingPart, readDocuments } from './existing-deployment.js'
import {
  API_PORT,
  apiUrls,
  type DeploymentContext,
  LINKS_PORT,
  writeContainerFiles,
  writeMachineFiles,
  writeTemplate,
} from './write-manifest-and-secrets.js'
import { fillTemplate, type Values, yamlText } from './yaml-template.js'

const OBJECTS = 'signers.yaml'
const KUSTOMIZATION = 'kustomization.yaml'

/** Whether a pod without a store waits for `pods.sh`, instead of starting with an empty one. */
export function waitsForStore({ manifest, machineFiles, deployed, existing }: DeploymentContext): boolean {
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
  const addressesIn = (domain: string): URL[] =>
    allSigners.map(({ url }, index) =>
      numbers[index] === undefined ? url : new URL(`wss://${name}-${numbers[index]}.${domain}:${LINKS_PORT}`),
    )
  // The signers share a namespace, but clients in other namespaces need qualified names.
  const apis = apiUrls(addressesIn(namespace === undefined ? name : `${name}.${namespace}.svc`))
  const secrets = await writeContainerFiles(work, addressesIn(name), apis)
  await writeMachineFiles(join(draft, 'config'), work, '/etc/musig')
  await writePrivateFile(join(draft, 'config', 'start-mode'), waitsForStore(work) ? 'manual\n' : 'automatic\n')
  await writeTemplate(work, 'deploy/pods.sh')
  const generated = await generateObjects(work)
  const objects = existing ? await updateObjects(join(existing.folder, OBJECTS), generated, work) : generated
  await writePrivateFile(join(draft, OBJECTS), yamlText(objects))
  await writePrivateFile(join(draft, KUSTOMIZATION), yamlText([await kustomizationOf(work, secrets)]))
}

async function fill({ templates }: DeploymentContext, template: string, values: Values): Promise<Document[]> {
  return fillTemplate(await readFile(join(templates, 'deploy', template), 'utf8'), values)
}

function findObject(objects: readonly Document[], kind: unknown, name: unknown): Document | undefined {
  return objects.find((object) => object.get('kind') === kind && object.getIn(['metadata', 'name']) === name)
}

async function generateObjects(work: DeploymentContext): Promise<Document[]> {
  const { manifest, allSigners, numbers, deployed, name, image } = work
  const hasRemoteSigners = numbers.includes(undefined)
  const objects = await fill(work, OBJECTS, {
    ...{ name, image, count: deployed.length },
    mayBeAway: Math.min(deployed.length, manifest.n - manifest.quorum),
    linked: hasRemoteSigners ? [] : [{ podSelector: {} }],
  })
  if (work.sharesHosts) findObject(objects, 'StatefulSet', name)?.deleteIn(['spec', 'template', 'spec', 'affinity'])
  const args = ['spec', 'template', 'spec', 'containers', 0, 'args']
  if (manifest.genesisState)
    findObject(objects, 'StatefulSet', name)?.addIn(args, `--genesis=/var/lib/musig/${GENESIS_FILE}`)
  if (work.keepsHistory) addHistorySink(present(findObject(objects, 'StatefulSet', name), 'the StatefulSet'))
  for (const { index, key, name: member } of hasRemoteSigners ? deployed : []) {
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
  const [pod, name, mountPath] = [['spec', 'template', 'spec'], 'epochs', '/var/lib/musig-epochs']
  statefulSet.addIn([...pod, 'containers', 0, 'args'], `--sink=history:${mountPath}`)
  for (const list of ['containers', 'initContainers'])
    statefulSet.addIn([...pod, list, 0, 'volumeMounts'], { name, mountPath })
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
  { name, deployed }: DeploymentContext,
): Promise<Document[]> {
  const objects = await readDocuments(file)
  const spec = findObject(objects, 'StatefulSet', name)?.get('spec')
  if (!isMap(spec)) throw missingPart(file, `StatefulSet ${name}`)
  spec.set('replicas', deployed.length)
  const wasExposed = findObject(objects, 'Service', `${name}-0`) !== undefined
  const port = ['spec', 'ports', 0, 'port']
  for (const signer of deployed) {
    const [service, wanted] = [objects, generated].map((list) => findObject(list, 'Service', signer.name))
    if (wanted && !service) objects.push(wanted)
    if (wanted && service?.hasIn(port)) service.setIn(port, wanted.getIn(port))
  }
  const [policy, sources] = [findObject(objects, 'NetworkPolicy', name), ['spec', 'ingress', 0, 'from']]
  if (!wasExposed && findObject(generated, 'Service', `${name}-0`) && policy?.hasIn(sources)) policy.setIn(sources, [])
  return objects
}

async function kustomizationOf(work: DeploymentContext, secrets: readonly string[]): Promise<Document> {
  const { name, namespace, deployed, existing } = work
  const keyFiles = deployed.flatMap((signer) => [`keys/${signer.name}.json`, `keys/${signer.name}.credential`]).sort()
  const secretFiles = secrets.map((file) => `secrets/${file}`)
  if (!existing) {
    const document = present((await fill(work, KUSTOMIZATION, { name, keyFiles, secretFiles }))[0], 'the kustomization')
    if (namespace !== undefined) document.set('namespace', namespace)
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
