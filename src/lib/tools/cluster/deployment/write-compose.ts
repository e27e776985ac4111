/** Writes the files of a Docker Compose deployment. */
import { mkdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type Document, isMap, isSeq } from 'yaml'
import { present } from '../../../base/errors.js'
import { writePrivateFile } from '../../../system/private-files.js'
import { composeUser, giveMountsTo } from './compose-user.js'
import { type ExistingDeployment, missingPart, readDocuments } from './existing-deployment.js'
import {
  API_PORT,
  CONTAINER_CERTIFICATE,
  type DeploymentContext,
  LINKS_PORT,
  writeContainerFiles,
  writeMachineFiles,
} from './write-manifest-and-secrets.js'
import { fillTemplate, mergeDocuments, yamlText } from './yaml-template.js'

const FILE = 'compose.yaml'
const HISTORY_SINK = '--sink=history:/var/lib/musig/epochs'

export async function writeCompose(work: DeploymentContext): Promise<void> {
  const { deployed, numbers, name, image, draft, existing } = work
  const apiPortOf = (index: number) => API_PORT + present(numbers[index], 'the number of a service')
  const addresses = numbers.map((number) => new URL(`wss://${name}-${number}:${LINKS_PORT}`))
  const apis = numbers.map((_, index) => `https://127.0.0.1:${apiPortOf(index)}`)
  const secrets = await writeContainerFiles(work, addresses, apis)
  for (const signer of deployed) await mkdir(join(draft, 'data', signer.name), { recursive: true, mode: 0o700 })
  const user = composeUser(draft)
  const template = await readFile(join(work.templates, 'deploy', FILE), 'utf8')
  const services = deployed.flatMap(({ name: member, index }) => {
    const documents = fillTemplate(template, { name, image, user, member, apiPort: apiPortOf(index) })
    if (index >= work.manifest.n) documents[0]?.addIn(['services', member, 'command'], '--joins')
    if (work.keepsHistory) documents[0]?.addIn(['services', member, 'command'], HISTORY_SINK)
    return documents
  })
  const generated = mergeDocuments(services, 'services')
  const names = deployed.map((signer) => signer.name)
  const document = existing ? await updateServices(existing, generated, names) : generated
  const machineFlags = await writeMachineFiles(join(draft, 'config'), work, '/etc/musig')
  for (const member of names) {
    completeService(document, member, machineFlags, work.webCertificate !== undefined)
    // An update also copies the key of a running service, which may have been encrypted meanwhile.
    const volumes = document.getIn(['services', member, 'volumes'])
    for (const file of secrets)
      if (isSeq(volumes) && !JSON.stringify(volumes).includes(`/run/secrets/${file}`))
        volumes.add(`./secrets/${file}:/run/secrets/${file}:ro`)
  }
  await writePrivateFile(join(draft, FILE), yamlText([document]))
  await giveMountsTo(document.getIn(['services', names[0], 'user']), draft)
}

/** Gives a service the flags that it lacks, and the certificate for browsers if there is one. */
export function completeService(
  document: Document,
  member: string,
  flags: readonly string[],
  hasCertificate: boolean,
): void {
  const addMissing = (name: string, items: readonly string[]): void => {
    const list = document.getIn(['services', member, name])
    if (!isSeq(list)) throw missingPart(FILE, `list “${name}” in the service ${member}`)
    for (const item of items) if (!list.toJSON().includes(item)) list.add(item)
  }
  addMissing('command', flags)
  if (!hasCertificate) return
  addMissing('command', [`--web-certificate=/run/${CONTAINER_CERTIFICATE}`])
  addMissing('volumes', ['./certificate:/run/certificate:ro'])
}

/** Returns the operator's file, with a service for each of `names` and for no other signer. */
async function updateServices(
  { folder, running }: ExistingDeployment,
  generated: Document,
  names: readonly string[],
): Promise<Document> {
  const [document] = await readDocuments(join(folder, FILE))
  const services = document.get('services')
  if (!isMap(services)) throw missingPart(join(folder, FILE), 'services')
  const keepsHistory = JSON.stringify(services).includes(HISTORY_SINK)
  for (const name of names.filter((one) => !services.has(one))) {
    services.set(name, generated.getIn(['services', name]))
    if (keepsHistory) services.addIn([name, 'command'], HISTORY_SINK)
    for (const setting of ['image', 'user']) {
      const value = services.getIn([running[0]?.name, setting])
      if (value !== undefined) services.setIn([name, setting], value)
    }
  }
  for (const { name } of running) if (!names.includes(name)) services.delete(name)
  return document
}
