/**
 * Describes the failed connections in a cluster's status: from the command to a node, and from a
 * node to a signer.
 */
import { MusigError } from '../../../base/errors.js'
import { safeReason } from '../../../base/sanitize-output.js'
import type { LinkProblem } from '../../../protocol/contract/status.js'
import { formatSignerRanges } from '../local/saved-network-faults.js'

/** The connection failures to and from one node. */
export interface ConnectionProblems {
  /** Why the command got no status from the node; null if it got one, or did not ask. */
  unreachable: string | null
  /** Why the node has no link to some signers, as it reports. */
  linkProblems: LinkProblem[]
}

type Node = ConnectionProblems & { index: number; url: string; state: string }

/** The maximum number of lines about links in the text output of a status. */
const MAX_LINK_LINES = 20
/** These states already explain why a signer has no links. */
const NOT_RUNNING: readonly string[] = ['down', 'paused', 'evicted']

/** The reason why a request to one node failed, without the advice that the client adds. */
export function reasonOfFailure(error: unknown): string {
  const reason = error instanceof MusigError && error.cause instanceof Error ? error.cause : error
  return safeReason(reason instanceof Error ? reason.message : String(reason))
}

/**
 * The link problems that a node reported, at most one for each signer. The node may be Byzantine,
 * so malformed entries are dropped. `indexes` maps a manifest's indexes to the cluster's.
 */
export function readLinkProblems(reported: unknown, indexes: ReadonlyMap<number | undefined, number>): LinkProblem[] {
  const reasons = new Map<number, string>()
  for (const entry of Array.isArray(reported) ? reported : []) {
    const signer = typeof entry?.signer === 'number' ? indexes.get(entry.signer) : undefined
    if (signer !== undefined && typeof entry.reason === 'string') reasons.set(signer, safeReason(entry.reason))
  }
  return [...reasons].map(([signer, reason]) => ({ signer, reason }))
}

/** The failed connections as lines of text. Nodes that report the same reason share a line. */
export function connectionLines({ signers, peers }: { signers: readonly Node[]; peers: readonly Node[] }): string[] {
  const isRunning = (signer: number) => !NOT_RUNNING.includes(signers[signer]?.state ?? '')
  const links = [...linkLines('signer', signers, isRunning), ...linkLines('peer', peers, isRunning)]
  const omitted = links.length - MAX_LINK_LINES
  return [
    ...unreachableLines('signer', signers),
    ...unreachableLines('peer', peers),
    ...links.slice(0, MAX_LINK_LINES),
    ...(omitted > 0 ? [`… and ${omitted} more; --json shows all missing links`] : []),
  ]
}

function unreachableLines(role: string, nodes: readonly Node[]): string[] {
  return nodes
    .filter(({ unreachable, state }) => unreachable !== null && state !== 'evicted')
    .map(({ index, url, unreachable }) => `cannot reach ${role} ${index} at ${new URL(url).host}: ${unreachable}`)
}

function linkLines(role: string, nodes: readonly Node[], isRunning: (signer: number) => boolean): string[] {
  const groups = new Map<string, LinkProblem & { reporters: number[] }>()
  for (const { index, linkProblems } of nodes)
    for (const problem of linkProblems.filter(({ signer }) => isRunning(signer))) {
      const key = `${problem.signer} ${problem.reason}`
      const group = groups.get(key) ?? { ...problem, reporters: [] }
      group.reporters.push(index)
      groups.set(key, group)
    }
  return [...groups.values()]
    .sort((a, b) => a.signer - b.signer)
    .map(({ signer, reason, reporters }) => {
      const subject =
        reporters.length === 1 ? `${role} ${reporters[0]} reports` : `${role}s ${formatSignerRanges(reporters)} report`
      return `${subject} no link to signer ${signer}: ${reason}`
    })
}
