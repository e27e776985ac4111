/**
 * Draws the signers on a circle, with the links between them. Signers that reach each other stand
 * together, and a thick line cuts each smaller group off from the rest.
 */

import { signerRanges } from '../../inspect/drawing/signer-numbers.js'
import { round } from '../../inspect/drawing/xml-elements.js'
import { Badge, Card } from '../../inspect/style/components.js'
import type { NetworkState } from '../cluster/local/inject-network-faults.js'
import type { ClusterHealth } from '../cluster/status/cluster-health.js'

/** Half of the drawing's width, and the radius of the circle. */
const HALF = 170
const RING = 140
/** With more signers than this, their numbers and their working links are too dense to draw. */
const MAX_DETAILED = 40

const LINKS = { link: 'link', slow: 'delayed', lost: 'broken' }

/** The card with the drawing. `injected` holds the faults that were injected into links. */
export function NetworkCard({ health, injected }: { health: ClusterHealth; injected: NetworkState['links'] }) {
  const { signers, groups } = health
  const cutOff = groups.slice(1)
  const groupOf = (index: number) => cutOff.findIndex((group) => group.includes(index)) + 1
  // An empty slot follows each group, to make room for the line between two groups.
  const slots = [[], ...cutOff].flatMap((_, group) => [
    ...signers.map(({ index }) => index).filter((index) => groupOf(index) === group),
    ...(cutOff.length > 0 ? [undefined] : []),
  ])
  const radius = Math.min(22, (0.82 * Math.PI * RING) / slots.length)
  const point = (slot: number, distance = slots.length > 1 ? RING : 0) => {
    const angle = (2 * Math.PI * slot) / slots.length
    return [round(distance * Math.sin(angle)), round(-distance * Math.cos(angle))]
  }
  const at = (index: number) => point(slots.indexOf(index))
  const paths = { link: '', slow: '', lost: '' }
  const faults = new Map(injected.map((link) => [`${link.from} ${link.to}`, link]))
  const responding = signers.filter(({ links }) => links)
  for (const { index: a, links } of responding)
    for (const { index: b } of responding.filter(({ index }) => index > a && groupOf(index) === groupOf(a))) {
      const both = [faults.get(`${a} ${b}`), faults.get(`${b} ${a}`)]
      const kind =
        !links?.includes(b) || both.some((link) => link?.loss) ? 'lost' : both.some(Boolean) ? 'slow' : 'link'
      if (kind === 'lost' || signers.length <= MAX_DETAILED) paths[kind] += `M${at(a)}L${at(b)}`
    }
  const cuts = cutOff.map((group) => {
    const before = Math.min(...group.map((index) => slots.indexOf(index))) - 1
    const [after, inner] = [before + group.length + 1, RING - 1.5 * radius - 24]
    return `M${point(before, HALF - 4)}C${point(before, inner)} ${point(after, inner)} ${point(after, HALF - 4)}`
  })
  const partition = cutOff.length > 0 && <Badge tone="bad">Partitioned: {groups.map(signerRanges).join(' / ')}</Badge>
  const legend = Object.entries({ ...LINKS, cut: 'partition' }).filter(([kind]) =>
    kind === 'cut' ? partition : paths[kind as keyof typeof LINKS],
  )
  return (
    <Card id="network" title="Network" aside={partition}>
      <svg viewBox={`${-HALF} ${-HALF} ${2 * HALF} ${2 * HALF}`} aria-label="The signers and their links">
        {Object.entries(paths).map(([kind, path]) => (
          <path class={kind} d={path} opacity={kind === 'lost' ? 1 : round(Math.min(0.6, 4 / signers.length))} />
        ))}
        <path class="cut" d={cuts.join('')} />
        {signers.map(({ index, condition, tone }) => (
          <a href={`/signer/${index}`} class={tone} aria-label={`Signer ${index} is ${condition}`}>
            <g transform={`translate(${at(index)})`}>
              <title>{`Signer ${index} is ${condition}`}</title>
              <circle r={round(radius)} />
              {signers.length <= MAX_DETAILED && <text font-size={round(Math.min(16, radius * 1.1))}>{index}</text>}
            </g>
          </a>
        ))}
      </svg>
      <small class="row legend">
        {legend.map(([kind, name]) => (
          <span>
            <svg width="24" height="8" aria-hidden="true">
              <path class={kind} d="M2 4H22" />
            </svg>{' '}
            {name}
          </span>
        ))}
      </small>
    </Card>
  )
}
