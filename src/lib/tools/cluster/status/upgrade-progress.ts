/** Describes how far the nodes have prepared an upgrade, and on which entries it would fail. */
import { shorten } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import { reasonOnOneLine } from '../../../base/sanitize-output.js'
import type { PreparationStatus } from '../../../protocol/contract/machine-status.js'
import type { ComparedNode } from './state-machine-divergence.js'
import { describeNodes, grouped, type NodeStates, reportsOf } from './state-machine-warnings.js'

const SHOWN_ENTRIES = 3
const MAX_QUOTED_CHARACTERS = 500
const SHOWN_FILE_CHARACTERS = 'sha256:'.length + 12

interface NodePreparation {
  node: ComparedNode
  preparation: PreparationStatus
}

/** Returns one line for each file that nodes prepare. The cluster is healthy meanwhile. */
export function preparationProgressLines(status: NodeStates): string[] {
  return preparationsByFile(status).map(([file, all]) => {
    const states = grouped(all.map(({ node, preparation }) => ({ node, value: describeState(preparation) })))
    return `Preparation of the upgrade to ${file}: ${states.map(({ nodes, value }) => `${value} at ${describeNodes(nodes)}`).join('; ')}`
  })
}

export function preparationWarnings(status: NodeStates): string[] {
  return preparationsByFile(status).flatMap(([file, all]) => {
    const failing = all.filter(({ preparation }) => preparation.state === 'failing')
    if (failing.length === 0) return []
    const entries = describeFailedEntries(failing.map(({ preparation }) => preparation))
    return [
      `The upgrade to ${file} would FAIL at ${describeNodes(failing.map(({ node }) => node))}, on ${entries.join('; ')}`,
      `${status.cancelCommands ? 'Once it is cancelled, correct' : 'Correct'} the data with ordinary transactions, or upgrade to a corrected file (docs/operating/application-upgrades.md).`,
    ]
  })
}

/** Begins with the entries that most nodes name, so that one node cannot hide them behind its own. */
export function describeFailedEntries(preparations: readonly PreparationStatus[]): string[] {
  const reasons = new Map<string, string[]>()
  for (const { failedEntries } of preparations)
    for (const [key, reason] of new Map(failedEntries.map(({ key, reason }) => [key, reason])))
      getOrAdd(reasons, key, () => []).push(reason)
  const shown = [...reasons]
    .sort(([, a], [, b]) => b.length - a.length)
    .slice(0, SHOWN_ENTRIES)
    .map(([key, all]) => `the key “${quoteReason(key)}”: ${quoteReason(all.sort()[all.length >> 1])}`)
  const more = Math.min(...preparations.map(({ failedCount }) => failedCount)) - shown.length
  return more > 0 ? [...shown, `and at least ${more} more`] : shown
}

/** Makes a node's text fit into a message. */
export function quoteReason(text = ''): string {
  return reasonOnOneLine(shorten(text, MAX_QUOTED_CHARACTERS))
}

function preparationsByFile(status: NodeStates): [string, NodePreparation[]][] {
  const byFile = new Map<string, NodePreparation[]>()
  for (const { node, report } of reportsOf(status)) {
    const { preparation } = report
    if (!preparation || preparation.state === 'unneeded') continue
    const file = quoteReason(preparation.file.slice(0, SHOWN_FILE_CHARACTERS))
    getOrAdd(byFile, file, () => []).push({ node, preparation })
  }
  return [...byFile]
}

function describeState({ state, percent, reason }: PreparationStatus): string {
  if (state === 'preparing') return `${percent} %`
  return state === 'unable' ? `not possible (${quoteReason(reason)})` : state
}
