/**
 * Parses a diagram as strict XML, and computes the bounding box of each text from its position,
 * size, anchor and `textLength`.
 */
import { SaxesParser } from 'saxes'

/**
 * A text of a diagram with its bounding box and its index in the drawing order. A text with a halo
 * stays legible over earlier elements.
 */
export interface TextBox {
  readonly content: string
  readonly order: number
  readonly halo: boolean
  readonly left: number
  readonly right: number
  readonly top: number
  readonly bottom: number
}

/** A straight segment of a line, and its index in the drawing order. */
interface Segment {
  readonly order: number
  readonly from: readonly [number, number]
  readonly to: readonly [number, number]
}

/** The contents of a diagram. */
export interface ReadSvg {
  readonly names: string[]
  readonly texts: TextBox[]
  readonly segments: Segment[]
  readonly titles: string[]
  readonly width: number
  readonly height: number
}

/** Parses a diagram. Throws if it is not well-formed XML. */
export function readSvg(svg: string): ReadSvg {
  const parser = new SaxesParser()
  const names: string[] = []
  const texts: TextBox[] = []
  const segments: Segment[] = []
  const titles: string[] = []
  const open: { name: string; attributes: Record<string, string>; content: string }[] = []
  let [width, height] = [0, 0]
  /** How far the open groups move their contents down. */
  const shift = () =>
    open.reduce((sum, one) => sum + Number(/translate\(0,(\d+)/.exec(one.attributes['transform'] ?? '')?.[1] ?? 0), 0)
  parser.on('error', (error) => {
    throw error
  })
  parser.on('opentag', ({ name, attributes }) => {
    names.push(name)
    if (name === 'path') segments.push(...segmentsOf(attributes, names.length, shift()))
    open.push({ name, attributes, content: '' })
    if (open.length === 1) [width, height] = [Number(attributes['width']), Number(attributes['height'])]
  })
  parser.on('text', (content) => {
    const last = open.at(-1)
    if (last) last.content += content
  })
  parser.on('closetag', () => {
    const element = open.pop()
    if (element?.name === 'text')
      texts.push(
        boxOf(
          { ...element.attributes, y: String(Number(element.attributes['y']) + shift()) },
          element.content,
          names.length,
        ),
      )
    if (element?.name === 'title') titles.push(element.content)
  })
  parser.write(svg).close()
  return { names, texts, segments, titles, width, height }
}

/** The segments of an open line. Markers have none, because they are closed or filled. */
function segmentsOf({ d = '', fill }: Record<string, string>, order: number, shift: number): Segment[] {
  if (fill !== 'none' || d.includes('Z')) return []
  return d.split('M').flatMap((line) => {
    const points = [...line.matchAll(/(-?[\d.]+),(-?[\d.]+)/g)].map(
      ([, x, y]) => [Number(x), Number(y) + shift] as const,
    )
    return points.slice(1).map((to, i) => ({ order, from: points[i] ?? to, to }))
  })
}

function boxOf(attributes: Record<string, string>, content: string, order: number): TextBox {
  const value = (name: string) => Number(attributes[name])
  const [x, y, size, length] = [value('x'), value('y'), value('font-size'), value('textLength')]
  const anchor = attributes['text-anchor'] ?? 'start'
  const left = anchor === 'start' ? x : anchor === 'end' ? x - length : x - length / 2
  return {
    content,
    order,
    halo: (attributes['class'] ?? '').includes('mp-halo'),
    left,
    right: left + length,
    top: y - size * 0.8,
    bottom: y + size * 0.22,
  }
}

/** Describes every pair of overlapping texts, and every text that extends beyond the diagram. */
export function overlaps({ texts, width, height }: ReadSvg): string[] {
  const outside = texts.filter(
    ({ left, right, top, bottom }) => !(left >= 0 && right <= width && top >= 0 && bottom <= height),
  )
  const crossing = texts.flatMap((a, i) =>
    texts
      .slice(i + 1)
      .filter((b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom)
      .map((b) => `"${a.content}" overlaps "${b.content}"`),
  )
  return [...outside.map(({ content }) => `"${content}" leaves the drawing`), ...crossing]
}

/**
 * How far a line may enter a text's box before it counts as crossing. The box is slightly larger
 * than the letters.
 */
const MARGIN = 1.5

/** Describes every text that a line crosses. Only later elements can cross a text with a halo. */
export function crossedOut({ texts, segments }: ReadSvg): string[] {
  return texts
    .filter((text) => segments.some((segment) => (!text.halo || segment.order > text.order) && crosses(segment, text)))
    .map(({ content }) => `a line runs through "${content}"`)
}

/** Whether a part of the segment lies inside the text's box (Liang–Barsky algorithm). */
function crosses({ from: [x0, y0], to: [x1, y1] }: Segment, { left, right, top, bottom }: TextBox): boolean {
  // Shortcut: most segments are far from the box.
  if (Math.max(x0, x1) < left || Math.min(x0, x1) > right || Math.max(y0, y1) < top || Math.min(y0, y1) > bottom)
    return false
  let [enter, leave] = [0, 1]
  const sides: [number, number][] = [
    [x0 - x1, x0 - (left + MARGIN)],
    [x1 - x0, right - MARGIN - x0],
    [y0 - y1, y0 - (top + MARGIN)],
    [y1 - y0, bottom - MARGIN - y0],
  ]
  for (const [step, room] of sides) {
    if (step === 0 && room < 0) return false
    if (step < 0) enter = Math.max(enter, room / step)
    if (step > 0) leave = Math.min(leave, room / step)
  }
  return enter < leave
}
