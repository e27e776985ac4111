/**
 * Writes the aggregation tree of a batch in the Graphviz DOT language, for users who render it
 * themselves.
 */

import { plain } from '../../base/sanitize-output.js'
import { wrap } from '../../base/terminal-width.js'
import type { TreeData } from '../batch/diagram-data.js'
import { OMISSION_STYLE } from '../batch/omissions.js'
import { scoreSentence } from '../batch/score.js'
import { findingOn } from '../batch/verdict.js'
import { numberedTree, tagOf, tooltipOf, treeVerdict } from './tree-layout.js'

/** The width of the verdict above the graph, in columns. */
const NOTE = 80

/**
 * Returns a directed graph with one node per signer and an edge to each child. Dashed edges show
 * where a parent was bypassed.
 */
export function drawTreeDot(indexed: TreeData, notes: readonly string[] = []): string {
  const data = numberedTree(indexed)
  const { batchId, nodes } = data
  const score = data.agreement ? [scoreSentence(data.agreement)] : []
  const label = [...treeVerdict(data).map(({ text }) => text), ...score, ...notes].flatMap((note) => wrap(note, NOTE))
  const omissions = new Map(nodes.map(({ signer, omission }) => [signer, omission]))
  const lines = nodes.flatMap((node) => {
    const { signer, name, region, children, adoptedBy } = node
    return [
      `  ${signer} [label=${quoted(String(signer), name, region, tagOf(findingOn(data, signer)))}, tooltip=${quoted(tooltipOf(node))}]`,
      ...children.map((child) => `  ${signer} -> ${child}${edgeLabel(omissions.get(child))}`),
      ...(adoptedBy === undefined ? [] : [`  ${adoptedBy} -> ${signer} [style=dashed, constraint=false]`]),
    ]
  })
  return `digraph ${quoted(`batch ${batchId}`)} {\n  node [shape=circle]\n  labelloc=t\n  label=${quoted(...label)}\n${lines.join('\n')}\n}\n`
}

function edgeLabel(omission: string | undefined): string {
  return omission ? ` [style=dotted, label=${quoted(`${OMISSION_STYLE.mark} ${omission}`)}]` : ''
}

/** Returns a quoted DOT string with one line for each non-empty part. */
function quoted(...parts: (string | undefined)[]): string {
  const lines = parts.flatMap((part) => (part ? [plain(part).replaceAll('\\', '\\\\').replaceAll('"', '\\"')] : []))
  return `"${lines.join('\\n')}"`
}
