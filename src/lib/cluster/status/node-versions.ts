/** The software versions and capabilities of a cluster's nodes, as `cluster status` shows them. */
import { excerpt } from '../../base/normalize-user-input.js'
import { CAPABILITIES_HEADER, capabilitiesOf, OWN_CAPABILITIES } from '../../contract/capabilities.js'
import type { NodeStatus } from '../../contract/status.js'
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

/** Warns of each signer whose release cannot read all that `musig access add` can write. */
export function oldAccessFormatLines({ signers }: { signers: readonly Node[] }): string[] {
  return signers.flatMap(({ index, version }) => {
    const minor = /^0\.([0-6])\.\d+$/.exec(version ?? '')?.[1]
    if (minor === undefined) return []
    const entry = minor === '6' ? 'a read-only token or a quota' : 'a token with the role “user”'
    return `Signer ${index} runs version ${version}, which rejects its whole access file if that has ${entry}; upgrade the signer before you add one`
  })
}

function describe({ version, capabilities }: Software): string | undefined {
  if (version === null || capabilities === null) return undefined
  const missing = OWN_CAPABILITIES.filter((name) => !capabilities.includes(name))
  const lack = missing.length === 0 ? 'all capabilities' : `missing capabilities: ${missing.join(', ')}`
  return `version ${version}, ${lack}`
}
