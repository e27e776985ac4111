/** Draws the messages in flight on a canvas, each with its kind and its transaction. */
import { getOrAdd } from '../../../base/collections.js'
import { OUTLINES } from '../../../inspect/drawing/svg-primitives.js'
import { PALETTE } from '../../../inspect/style/colours.js'
import { MESSAGE_STYLES, toneOf } from '../message-styles.js'
import type { Frame } from '../view-model.js'
import type { Layout } from './signer-layout.js'

/** Among smaller signers than this, in pixels, only a message's colour shows its transaction. */
const MIN_RADIUS_FOR_LABELS = 12
const MAX_LABEL_LENGTH = 12
/** The height of a labelled message, in pixels. */
const HEIGHT = 20

/** Thousands of messages may be in flight, and copying an image is much faster than drawing it. */
const sprites = new Map<string, HTMLCanvasElement>()

/** Draws one frame. With `isStill` (reduced motion), each message is in the middle of its link. */
export function drawMessages(
  context: CanvasRenderingContext2D,
  { points, radius }: Layout,
  { flights }: Frame,
  { clockMs, isDark, isStill }: { clockMs: number; isDark: boolean; isStill: boolean },
): void {
  const ratio = window.devicePixelRatio
  const isLabelled = radius >= MIN_RADIUS_FOR_LABELS
  const scale = ratio * Math.max(0.8, Math.sqrt(radius / 26))
  context.clearRect(0, 0, context.canvas.width, context.canvas.height)
  const ahead = new Map<number, number>()
  for (const { from, to, leavesAt, arrivesAt, mark, label } of flights) {
    if (clockMs >= arrivesAt || clockMs < leavesAt) continue
    const [[x0, y0] = [0, 0], [x1, y1] = [0, 0]] = [points[from], points[to]]
    const length = Math.hypot(x1 - x0, y1 - y0) || 1
    // A message travels from rim to rim and keeps to the right, so that it passes oncoming ones.
    const [rim, aside] = [Math.min(0.4, (1.7 * radius) / length), (0.25 * radius) / length]
    const travelled = isStill ? 0.5 : rim + ((1 - 2 * rim) * (clockMs - leavesAt)) / (arrivesAt - leavesAt)
    // It stays behind the previous message on its link, so that both are visible.
    const link = from * points.length + to
    const share = Math.max(rim / 2, Math.min(travelled, (ahead.get(link) ?? 2) - (1.2 * radius) / length))
    ahead.set(link, share)
    const [x, y] = [x0 + (x1 - x0) * share - (y1 - y0) * aside, y0 + (y1 - y0) * share + (x1 - x0) * aside]
    const text = !isLabelled ? '' : label.length > MAX_LABEL_LENGTH ? `${label.slice(0, MAX_LABEL_LENGTH - 1)}…` : label
    const colours = [PALETTE[toneOf(label)][isDark ? 1 : 0], PALETTE.paper[isDark ? 1 : 0]] as const
    const sprite = getOrAdd(sprites, `${mark} ${text} ${colours} ${scale}`, () =>
      drawSprite(mark, text, colours, scale),
    )
    context.drawImage(sprite, Math.round(x * ratio - sprite.width / 2), Math.round(y * ratio - sprite.height / 2))
  }
}

/** Draws the shape of a kind of message. With a `text`, both stand on a coloured pill. */
function drawSprite(mark: number, text: string, [colour, paper]: readonly [string, string], scale: number) {
  const sprite = document.createElement('canvas')
  const width = text === '' ? HEIGHT : HEIGHT + 6 + 8 * text.length
  sprite.width = Math.ceil(width * scale)
  sprite.height = Math.ceil(HEIGHT * scale)
  const context = sprite.getContext('2d')
  if (!context) return sprite
  context.scale(scale, scale)
  context.fillStyle = colour
  if (text !== '') {
    context.strokeStyle = paper
    context.roundRect(0.5, 0.5, width - 1, HEIGHT - 1, HEIGHT / 2)
    context.fill()
    context.stroke()
    context.fillStyle = paper
    context.font = 'bold 12px system-ui, sans-serif'
    context.fillText(text, HEIGHT - 1, 14.5, 8 * text.length)
  }
  const [style, outline] = OUTLINES[MESSAGE_STYLES[mark]?.shape ?? 'disc']
  const path = new Path2D(outline)
  if (outline === '') path.arc(0, 0, 1, 0, 2 * Math.PI)
  context.transform(4.5, 0, 0, 4.5, HEIGHT / 2 + 0.5, HEIGHT / 2)
  context.strokeStyle = context.fillStyle
  context.lineWidth = 0.4
  if (style === 'filled') context.fill(path)
  else context.stroke(path)
  return sprite
}
