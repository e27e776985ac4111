/** The headings of a Markdown page, and the anchors that links use for them. */
import { readFileSync } from 'node:fs'

/** A page's text without its code. */
export const proseOf = (path: string): string => readFileSync(path, 'utf8').replace(/^```[\s\S]*?^```/gm, '')

export const headingsOf = (path: string): string[] =>
  [...proseOf(path).matchAll(/^#+ (.*)$/gm)].map(([, heading = '']) => heading)

/** The anchors of a page's headings, as Markdown viewers generate them. */
export function anchorsOf(path: string): Set<string> {
  const anchors = new Set<string>()
  for (const heading of headingsOf(path)) {
    const plain = heading.replace(/\[([^\]]*)\]\([^)]*\)/g, '$1').toLowerCase()
    const anchor = plain.replace(/[^\p{L}\p{N}\p{M} _-]/gu, '').replaceAll(' ', '-')
    let unique = anchor
    for (let i = 1; anchors.has(unique); i++) unique = `${anchor}-${i}`
    anchors.add(unique)
  }
  return anchors
}
