/** The software versions and capabilities of a cluster's nodes, as `cluster status` shows them. */
import { excerpt } from '../../../base/normalize-user-input.js'
import { CAPABILITIES_HEADER, capabilitiesOf, OWN_CAPABILITIES } from '../../../protocol/contract/capabilities.js'
import type { NodeStatus } from '../../../protocol/contract/status.js'
import { formatSignerRanges } from '../local/saved-network-faults.js'

/** The version and capabilities that a node reports. Both are null if the node does not respond. */
export interface Software {
  version: string | null
  capabilities: readonly string[] | null
}

type Node = Software & { index: number }

/** Reads the version and capabilities from a node's status, which is not trusted. */
export function softwareOf(status: Pick<NodeStatus, 'version' | 'capabilities'> | undefined): Software {
  if (!status) return { version: null, capabilities: null }
  const listed = Array.isArray(status.capabilities)
    ? status.capabilities.filter((name) => typeof name === 'string')
    : []
  return {
    version: typeof status.version === 'string' ? excerpt(status.version) : 'unknown',
    capabilities: capabilitiesOf({ [CAPABILITIES_HEADER]: listed.join() }),
  }
}

/** Returns one line for each combination of version and capabilities among the responding nodes. */
export function versionLines({ signers, peers }: { signers: readonly Node[]; peers: readonly Node[] }): string[] {
  const descriptions = new Set([...signers, ...peers].flatMap((node) => describe(node) ?? []))
  return [...descriptions].map((description) => {
    const named = (kind: string, nodes: readonly Node[]) => {
      const indexes = nodes.filter((node) => describe(node) === description).map(({ index }) => index)
      return indexes.length === 0 ? [] : [`${kind}${indexes.length > 1 ? 's' : ''} ${formatSignerRanges(indexes)}`]
    }
    return `${[...named('signer', signers), ...named('peer', peers)].join(' and ')}: ${description}`
  })
}

function describe({ version, capabilities }: Software): string | undefined {
  if (version === null || capabilities === null) return undefined
  const missing = OWN_CAPABILITIES.filter((name) => !capabilities.includes(name))
  const lack = missing.length === 0 ? 'all capabilities' : `missing capabilities: ${missing.join(', ')}`
  return `version ${version}, ${lack}`
}
