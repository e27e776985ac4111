/** Writes XML and HTML elements with escaped attributes and text, for diagrams and reports. */
import { plain } from '../../base/sanitize-output.js'

/**
 * The attributes of an element. Undefined values are omitted, and numbers are rounded to two
 * decimals.
 */
export type Attributes = Readonly<Record<string, string | number | undefined>>

/** Escapes text for XML content and attribute values. */
export function escapeXml(text: string): string {
  const entities: Record<string, string> = { '&': '&amp;', '<': '&lt;', '>': '&gt;', '"': '&quot;', "'": '&#39;' }
  return plain(text).replace(/[&<>"']/g, (character) => entities[character] ?? character)
}

/**
 * Renders one element. `children` must be markup that is already escaped. An element without
 * children is self-closing.
 */
export function element(name: string, attributes: Attributes, ...children: readonly string[]): string {
  const written = Object.entries(attributes)
    .map(([key, value]) =>
      value === undefined ? '' : ` ${key}="${typeof value === 'number' ? round(value) : escapeXml(value)}"`,
    )
    .join('')
  return children.length === 0 ? `<${name}${written}/>` : `<${name}${written}>${children.join('')}</${name}>`
}

/** Rounds to hundredths. */
export function round(value: number): number {
  return Math.round(value * 100) / 100
}
