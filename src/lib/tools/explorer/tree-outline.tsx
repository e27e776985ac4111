/** The tree of a batch as a nested list, which replaces the picture on a screen that is too narrow for it. */
import type { TreeData } from '../../inspect/batch/diagram-data.js'
import { OMISSION_STYLE } from '../../inspect/batch/omissions.js'
import { FINDING_STYLES } from '../../inspect/batch/verdict.js'
import {
  adoptionOf,
  belowText,
  detailsOf,
  layOutTree,
  legendOf,
  numberedTree,
  STATES,
  stateText,
  type TreeLayout,
  tagOf,
  treeTitle,
} from '../../inspect/tree/tree-layout.js'

/** Lists every signer under its parent, with the marks of `inspect tree`. */
export function TreeOutline({ of }: { of: TreeData }) {
  const data = numberedTree(of)
  const hasTimes = data.nodes.some(({ timeMs }) => timeMs !== undefined)
  return (
    <div class="outline">
      <strong>{treeTitle(data)}</strong>
      <ul>
        <Branch of={layOutTree(data)} />
      </ul>
      <p class="row">
        {legendOf(data).map(([{ mark, tone, word }, number]) => (
          <span>
            <b class={tone}>{mark}</b> {word} {number}
          </span>
        ))}
      </p>
      <small>The batch travels down the tree, and the votes travel up.{hasTimes && ' Times: voted → executed.'}</small>
    </div>
  )
}

function Branch({ of: { node, children, below, finding } }: { of: TreeLayout }) {
  const { mark, tone } = STATES[node.state]
  const details = [node.region, ...detailsOf(node), stateText(node), adoptionOf(node), belowText(below)]
  return (
    <li>
      <div>
        <b class={tone}>{mark}</b> signer {node.signer}{' '}
        {finding && <b class={FINDING_STYLES[finding.type].tone}>{tagOf(finding)} </b>}
        {node.omission && <span class={OMISSION_STYLE.tone}>{`${OMISSION_STYLE.mark} ${node.omission} `}</span>}
        <small>
          <bdi>{details.filter(Boolean).join(' · ')}</bdi>
        </small>
      </div>
      {children.length > 0 && (
        <ul>
          {children.map((child) => (
            <Branch of={child} />
          ))}
        </ul>
      )}
    </li>
  )
}
