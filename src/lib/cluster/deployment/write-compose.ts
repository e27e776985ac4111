/** Writes the files of a Docker Compose deployment. */
import { mkdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type Document, isMap, isSeq } from 'yaml'
import { present } from '../../base/errors.js'
import { writePrivateFile } from '../../system/private-files.js'
import { type ExistingDeployment, missingPart, readDocuments } from './existing-deployment.js'
import {
  API_PORT,
  type DeploymentContext,
  LINKS_PORT,
  writeContainerFiles,
  writeMachineFiles,
} from './write-manifest-and-secrets.js'
import { fillTemplate, mergeDocuments, yamlText } from './yaml-template.js'

const FILE = 'compose.yaml'
const HISTORY_SINK = '--sink=history:/var/lib/musig/epochs'
/** The user id for containers if this system has no numeric user ids. */
const NOBODY = 65_534

export async function writeCompose(work: DeploymentContext): Promise<void> {
  const { deployed, numbers, name, image, draft, existing } = work
  const apiPortOf = (index: number) => API_PORT + present(numbers[index], 'the number of a service')
  const addresses = numbers.map((number) => new URL(`wss://${name}-${number}:${LINKS_PORT}`))
  const apis = numbers.map((_, index) => `https://127.0.0.1:${apiPortOf(index)}`)
  const secrets = await writeContainerFiles(work, addresses, apis)
  for (const signer of deployed) await mkdir(join(draft, 'data', signer.name), { recursive: true, mode: 0o700 })
  const user = `${process.getuid?.() ?? NOBODY}:${process.getgid?.() ?? NOBODY}`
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
    const command = document.getIn(['services', member, 'command'])
    if (!isSeq(command)) throw missingPart(FILE, `list “command” in the service ${member}`)
    for (const flag of machineFlags) if (!command.toJSON().includes(flag)) command.add(flag)
    // An update also copies the key of a running service, which may have been encrypted meanwhile.
    const volumes = document.getIn(['services', member, 'volumes'])
    for (const file of secrets)
      if (isSeq(volumes) && !JSON.stringify(volumes).includes(`/run/secrets/${file}`))
        volumes.add(`./secrets/${file}:/run/secrets/${file}:ro`)
  }
  await writePrivateFile(join(draft, FILE), yamlText([document]))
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
    const image = services.getIn([running[0]?.name, 'image'])
    if (image !== undefined) services.setIn([name, 'image'], image)
  }
  for (const { name } of running) if (!names.includes(name)) services.delete(name)
  return document
}
