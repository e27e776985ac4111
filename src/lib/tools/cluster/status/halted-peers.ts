/** Names the halted peers that the cluster's folder does not list, and that only the signers can report. */
import { excerpt } from '../../../base/normalize-user-input.js'
import { reasonOnOneLine } from '../../../base/sanitize-output.js'
import type { HaltedPeer } from '../../../protocol/contract/status.js'
import { LIMITS } from '../../../protocol/model/protocol-limits.js'
import { formatSignerRanges } from '../local/saved-network-faults.js'

const SHOWN_PEERS = 5
const SHOWN_KEY_DIGITS = 8

interface Nodes {
  signers: readonly { index: number; haltedPeers?: HaltedPeer[] }[]
  peers: readonly { key?: string | null }[]
}

/** Drops the malformed parts of a signer's report, and shortens its texts. */
export function readHaltedPeers(reported: HaltedPeer[] | undefined): HaltedPeer[] {
  const quote = (text: string) => reasonOnOneLine(excerpt(text))
  return (Array.isArray(reported) ? reported.slice(0, LIMITS.peers) : [])
    .filter((peer) => typeof peer?.key === 'string' && /^[0-9a-f]{64}$/.test(peer.key))
    .filter(({ address }) => typeof address === 'string')
    .map(({ key, name, address }) => ({
      key,
      name: typeof name === 'string' ? quote(name) : null,
      address: quote(address),
    }))
}

export function haltedPeerCauses(status: Nodes): string[] {
  return findHaltedPeers(status)
    .slice(0, SHOWN_PEERS)
    .map(({ peer }) => `peer ${nameOf(peer)} is halted`)
}

export function haltedPeerWarnings(status: Nodes): string[] {
  const halted = findHaltedPeers(status)
  if (halted.length === 0) return []
  const lines = halted.slice(0, SHOWN_PEERS).map(({ peer, reporters }) => {
    const signers = `${reporters.size === 1 ? 'signer' : 'signers'} ${formatSignerRanges([...reporters])}`
    return `The peer ${nameOf(peer)} at ${peer.address} has HALTED, according to ${signers}, so its reads and sinks are out of date.`
  })
  if (halted.length > SHOWN_PEERS)
    lines.push(`${halted.length - SHOWN_PEERS} more peers have halted; --json lists them`)
  return [
    ...lines,
    'The peer’s log says why. If it lacks the file of an upgrade, run on its host: musig machine install FILE --store DIR',
  ]
}

/** The peers that most signers report come first, so that one signer cannot hide them behind invented ones. */
function findHaltedPeers({ signers, peers }: Nodes): { peer: HaltedPeer; reporters: Set<number> }[] {
  const byKey = new Map<string, { peer: HaltedPeer; reporters: Set<number> }>()
  for (const { index, haltedPeers = [] } of signers)
    for (const peer of haltedPeers) {
      if (peers.some(({ key }) => key === peer.key)) continue
      const known = byKey.get(peer.key) ?? { peer, reporters: new Set() }
      known.reporters.add(index)
      byKey.set(peer.key, known)
    }
  return [...byKey.values()].sort((a, b) => b.reporters.size - a.reporters.size)
}

function nameOf({ name, key }: HaltedPeer): string {
  return name === null ? key.slice(0, SHOWN_KEY_DIGITS) : `“${name}”`
}
