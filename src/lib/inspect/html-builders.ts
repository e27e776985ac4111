/**
 * Building blocks for HTML pages. Each function escapes the text that it is given, and returns
 * markup that is also well-formed XML.
 */

import { inReadingOrder } from '../design/reading-order.js'
import { REPORT_STYLE } from './cluster-report-stylesheet.js'
import { type Attributes, element, escapeXml } from './xml-elements.js'

/** A table cell: text to escape, null for no value, or ready-made markup. */
export type Cell = string | number | null | { readonly markup: string }

/**
 * Renders a complete HTML document with a content security `policy` and an optional inline
 * `script`.
 */
export function page(
  { title, policy, style = '', script }: { title: string; policy: string; style?: string; script?: string },
  body: string,
): string {
  const head = element(
    'head',
    {},
    element('meta', { charset: 'utf-8' }),
    element('meta', { 'http-equiv': 'Content-Security-Policy', content: policy }),
    element('meta', { name: 'viewport', content: 'width=device-width' }),
    element('meta', { name: 'color-scheme', content: 'light dark' }),
    element('title', {}, escapeText(title)),
    element('style', {}, REPORT_STYLE + style),
    ...(script === undefined ? [] : [element('script', { type: 'module' }, script)]),
  )
  return `<!DOCTYPE html>\n${element('html', { lang: 'en' }, head, element('body', {}, body))}\n`
}

/** Escapes arbitrary text, and preserves line breaks and tabs. */
export function escapeText(text: string): string {
  return text
    .split(/(\n|\t)/)
    .map((part) => (part === '\n' || part === '\t' ? part : escapeXml(part)))
    .join('')
}

/**
 * Escapes a sentence that embeds user-supplied names, and keeps its reading order if a name is
 * written right to left.
 */
export function escapeProse(text: string): string {
  return inReadingOrder(escapeText(text))
}

export function paragraph(text: string, style?: string): string {
  return element('p', { class: style }, escapeProse(text))
}

export function section(id: string, title: string, ...parts: readonly string[]): string {
  return `\n${element('section', { id }, element('h2', {}, escapeText(title)), ...parts)}`
}

export function table(head: readonly string[], rows: readonly (readonly Cell[])[]): string {
  const heading = element('tr', {}, ...head.map((text) => element('th', { scope: 'col' }, escapeText(text))))
  const lines = rows.map((cells) =>
    element('tr', {}, ...cells.map((cell, column) => element('td', { 'data-of': head[column] }, cellMarkup(cell)))),
  )
  return wide(element('table', {}, element('thead', {}, heading), element('tbody', {}, ...lines)))
}

function cellMarkup(cell: Cell): string {
  if (typeof cell === 'object' && cell !== null) return cell.markup
  return escapeText(cell === null ? '–' : String(cell))
}

/**
 * Wraps content that may be wider than the window in a container that scrolls, also by keyboard.
 */
export function wide(content: string, more: Attributes = {}): string {
  return element('div', { class: 'wide', tabindex: '0', ...more }, content)
}

export function list(kind: 'ul' | 'ol', items: readonly string[]): string {
  return items.length === 0 ? '' : element(kind, {}, ...items.map((item) => element('li', {}, escapeProse(item))))
}

/** Renders a link. `to` is a path, or `#` followed by the id of an element on the page. */
export function link(to: string, text: string): string {
  return element('a', { href: to }, escapeText(text))
}

export function figure(title: string, svg: string, below = ''): string {
  return element('figure', {}, element('figcaption', {}, element('h3', {}, escapeText(title))), wide(svg), below)
}
