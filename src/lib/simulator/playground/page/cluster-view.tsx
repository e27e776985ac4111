/** The main view of the play page: the clients, the signers, their links and the messages. */
import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import { Icon } from '../../../inspect/style/components.js'
import { toneOf } from '../message-styles.js'
import type { BatchStage, ClientViewModel, SignerViewModel, ViewModel } from '../view-model.js'
import { drawMessages } from './message-canvas.js'
import type { Playback } from './playback.js'
import { CLIENT_Y, type Layout, layOutSigners, MIN_RADIUS_FOR_NUMBER, type Point } from './signer-layout.js'
import { Chip } from './status-panels.js'

/** The percentage of a signer's ring that is coloured at each stage of the selected batch. */
const FILLED: Record<BatchStage, number> = { nothing: 0, 'has it': 25, voted: 50, accepted: 75, executed: 100 }

/** The smallest radii, in pixels, at which a signer shows a sign and a word. */
const MIN_RADIUS_FOR_SIGN = 5
const MIN_RADIUS_FOR_WORD = 20
/** If more links than this are cut, they are not drawn. */
const MAX_CUTS = 300
const MAX_CLIENT_TEXT = 16

export function Stage({ playback, viewModel, isTree }: { playback: Playback; viewModel: ViewModel; isTree: boolean }) {
  const canvas = useRef<HTMLCanvasElement>(null)
  const [{ width, height }, resize] = useState({ width: 0, height: 0 })
  const { parents, signers, cuts } = viewModel
  const layout = useMemo(
    () => layOutSigners(signers.length, isTree ? parents : [], width, height),
    [isTree && parents.join(), signers.length, width, height],
  )
  useEffect(() => {
    const element = canvas.current
    if (!element) return
    const observer = new ResizeObserver(() => resize({ width: element.clientWidth, height: element.clientHeight }))
    observer.observe(element)
    return () => observer.disconnect()
  }, [])
  useEffect(() => {
    const context = canvas.current?.getContext('2d')
    if (!context) return
    const dark = matchMedia('(prefers-color-scheme: dark)')
    let request = requestAnimationFrame(function draw(at) {
      playback.tick(at)
      const { shown, clockMs, prefersReducedMotion: isStill } = playback
      if (shown) drawMessages(context, layout, shown.frame, { clockMs, isDark: dark.matches, isStill })
      request = requestAnimationFrame(draw)
    })
    return () => cancelAnimationFrame(request)
  }, [layout, playback])

  const move = (event: KeyboardEvent) => {
    // Start from the focused signer, because the worker may not have confirmed the last selection
    // yet.
    const from = Number((event.target as HTMLElement).closest<HTMLElement>('[data-signer]')?.dataset['signer'] ?? 0)
    const by = { ArrowRight: 1, ArrowDown: 1, ArrowLeft: -1, ArrowUp: -1 }[event.key]
    if (by === undefined) return
    event.preventDefault()
    event.stopPropagation()
    const next = (from + by + signers.length) % signers.length
    playback.select({ signer: next })
    ;(event.currentTarget as HTMLElement).querySelector<HTMLElement>(`[data-signer="${next}"]`)?.focus()
  }
  const at = (signer = 0): Point => layout.points[signer] ?? [0, 0]
  const line = (from: Point, to: Point) => `M${from}L${to}`
  // Arrange the clients like their signers, so that their links do not cross.
  const clients = viewModel.clients
    .toSorted((a, b) => at(a.signers[0])[0] - at(b.signers[0])[0])
    .map((client, i, { length }) => ({ client, point: [(width * (i + 0.5)) / length, CLIENT_Y] as const }))
  return (
    <div class="stage" role="toolbar" aria-label="Signers; use the arrow keys to move between them" onKeyDown={move}>
      <svg aria-hidden="true" stroke-width={layout.radius < MIN_RADIUS_FOR_WORD ? 1 : 2}>
        {layout.ellipse && <ellipse {...layout.ellipse} />}
        <path d={parents.map((parent, signer) => (parent === null ? '' : line(at(parent), at(signer)))).join('')} />
        {cuts.length <= MAX_CUTS && (
          <path
            class="cut"
            opacity={2.5 / Math.sqrt(cuts.length + 9)}
            d={cuts.map(([a, b]) => line(at(a), at(b))).join('')}
          />
        )}
        {clients.map(({ client, point }) => (
          <path
            class="request"
            style={{ stroke: `var(--${toneOf(client.name)})` }}
            d={client.signers.map((signer) => line(point, at(signer))).join('')}
          />
        ))}
      </svg>
      {clients.map(({ client, point }) => (
        <Client client={client} point={point} />
      ))}
      {signers.map((_, signer) => (
        <Signer key={signer} playback={playback} viewModel={viewModel} signer={signer} layout={layout} />
      ))}
      <div aria-hidden="true">
        <canvas ref={canvas} width={width * window.devicePixelRatio} height={height * window.devicePixelRatio} />
      </div>
    </div>
  )
}

function Client({ client: { name, text, status }, point: [left, top] }: { client: ClientViewModel; point: Point }) {
  const tone = ({ waiting: undefined, confirmed: 'good', rejected: 'bad' } as const)[status]
  return (
    <div class="client" style={{ left: `${left}px`, top: `${top}px` }}>
      <small class={tone}>
        {tone && <Icon name={tone} />} Client<span class="unseen">, {status}:</span>
      </small>
      <span>
        <Chip name={name} /> {text.length > MAX_CLIENT_TEXT ? `${text.slice(0, MAX_CLIENT_TEXT - 1)}…` : text}
      </span>
    </div>
  )
}

function Signer(props: { playback: Playback; viewModel: ViewModel; signer: number; layout: Layout }) {
  const { playback, viewModel, signer, layout } = props
  const model = viewModel.signers[signer]
  if (!model) return null
  const { radius, points } = layout
  const batch = viewModel.batches.find(({ id }) => id === viewModel.meant)
  const roots = viewModel.batches.filter(
    ({ root, id, executed }) => root === signer && (id === batch?.id || executed === 0),
  )
  const fault = faultOf(model)
  const word = fault?.word ?? (signer >= viewModel.n ? 'peer' : roots.length > 0 && 'root')
  const description = [
    ...roots.map(({ name }) => `the root signer of ${name}`),
    { up: 'is running', down: 'is down', absent: 'has not joined yet' }[model.state],
    ...(model.isByzantine ? ['is Byzantine'] : []),
    ...(model.isConvicted ? ['is provably faulty'] : []),
    ...(batch && model.part !== 'nothing'
      ? [`has ${model.part === 'has it' ? 'received' : model.part} ${batch.name}`]
      : []),
  ]
  return (
    <button
      type="button"
      data-signer={signer}
      class={`signer ${model.state}${model.isByzantine ? ' byzantine' : ''}${model.isConvicted ? ' caught' : ''}`}
      style={{
        left: `${points[signer]?.[0]}px`,
        top: `${points[signer]?.[1]}px`,
        '--size': `${radius}px`,
        '--filled': `${FILLED[model.part]}%`,
        '--tone': `var(--${toneOf(batch?.name ?? '')})`,
      }}
      tabIndex={signer === (playback.selection.signer ?? 0) ? 0 : -1}
      aria-pressed={playback.selection.signer === signer}
      onClick={() => playback.select({ signer })}
    >
      <span>
        <i class="unseen">{signer < viewModel.n ? 'Signer ' : 'Peer '}</i>
        <span class={radius < MIN_RADIUS_FOR_NUMBER ? 'unseen' : ''}>{signer}</span>
        <i class="unseen">, {description.join(', ')}</i>
      </span>
      {radius >= MIN_RADIUS_FOR_WORD
        ? word && <small aria-hidden="true">{word}</small>
        : fault && radius >= MIN_RADIUS_FOR_SIGN && <b aria-hidden="true">{fault.sign}</b>}
    </button>
  )
}

/** Returns the word for a signer's fault, and the sign that replaces it where there is no room. */
export function faultOf({ state, isByzantine, isConvicted }: SignerViewModel) {
  if (state === 'down') return { word: 'down', sign: '×' }
  if (isConvicted) return { word: 'caught', sign: '!' }
  return isByzantine ? { word: 'Byzantine', sign: '≠' } : undefined
}
