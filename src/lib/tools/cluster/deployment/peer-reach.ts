/** Finds out what would keep the pod of a peer from reaching signers in another Kubernetes namespace. */
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { toResourceName } from './cluster-inputs.js'
import { readDocuments } from './existing-deployment.js'
import type { PeerContainer } from './peer-containers.js'
import { findObject, OBJECTS } from './write-kubernetes.js'

/** `manifestFile` leads to the signers' own folder, if the peer is deployed from its `config`. */
export async function findReachWarnings(
  { manifest, allSigners, namespace }: Pick<PeerContainer, 'manifest' | 'allSigners' | 'namespace'>,
  manifestFile: string,
): Promise<string[]> {
  const cluster = toResourceName(manifest.name)
  const podName = new RegExp(`^${cluster}-\\d+\\.${cluster}(?:\\.([a-z0-9-]+)\\.svc)?$`)
  const [host, theirNamespace] = allSigners.map(({ url }) => podName.exec(url.hostname)).find(Boolean) ?? []
  if (namespace === undefined || host === undefined || namespace === theirNamespace) return []
  if (theirNamespace === undefined)
    return [
      `names such as ${host} resolve only in the signers’ namespace; unless that is ${namespace}, deploy the peer from the folder “config” of signers that were deployed with --namespace`,
    ]
  const file = join(dirname(manifestFile), '..', OBJECTS)
  if (!existsSync(file)) return []
  const policy = findObject(await readDocuments(file), 'NetworkPolicy', cluster)
  const sources: unknown = policy?.toJS().spec?.ingress?.[0]?.from
  if (!Array.isArray(sources) || sources.length === 0 || sources.some((source) => source?.namespaceSelector)) return []
  return [
    `the NetworkPolicy in ${file} admits no links from the namespace ${namespace}; add “- namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ${namespace}}}” to its first list “from”, and apply that folder`,
  ]
}
