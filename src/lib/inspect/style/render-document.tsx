/** Renders components to a complete HTML document, on the server or during the build. */
import type { ComponentChildren, VNode } from 'preact'
import { renderToString } from 'preact-render-to-string'
import { plain, plainLines } from '../../base/sanitize-output.js'
import { inReadingOrder } from './reading-order.js'
import { STYLE_SHEET } from './style-sheet.js'

/** The head of a document. `style` and `script` are inserted unchanged, so they must be our own. */
interface Head {
  title: string
  /** The content security policy. */
  policy: string
  /** The rules that follow the shared style sheet. */
  style?: string
  script?: string
}

/** Renders a document. All text in `body` and in the title may be untrusted. */
export function renderDocument({ title, policy, style = '', script }: Head, body: ComponentChildren): string {
  const head = renderSafely(
    <>
      <meta charset="utf-8" />
      <meta http-equiv="Content-Security-Policy" content={policy} />
      <meta name="viewport" content="width=device-width" />
      <meta name="color-scheme" content="light dark" />
      <title>{title}</title>
    </>,
  )
  const code = `<style>${STYLE_SHEET}${style}</style>${script ? `<script type="module">${script}</script>` : ''}`
  return `<!DOCTYPE html>\n<html lang="en"><head>${head}${code}</head>${renderSafely(<body>{body}</body>)}</html>\n`
}

/** Matches a whole diagram, which is safe already, or a tag, or the text between two tags. */
const PARTS = /<svg xmlns.*?<\/svg>|(<(?:"[^"]*"|[^">])*>)|([^<]+)/gs

/**
 * Preact escapes markup. This function also replaces the characters that could hide or reverse
 * text, and escapes `>` in text, so that a page without scripts is well-formed XML.
 */
function renderSafely(content: VNode): string {
  return renderToString(content).replace(PARTS, (diagram, tag?: string, text?: string) => {
    if (text !== undefined) return inReadingOrder(plainLines(text)).replaceAll('>', '&gt;')
    return tag === undefined ? diagram : plain(tag)
  })
}
