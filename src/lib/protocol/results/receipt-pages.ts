/**
 * Divides the receipts of a batch into pages (protocol/results.md, *Pages*). A page is one JSON text
 * and one leaf, so a node hashes once for many receipts, and a client hashes the text that it
 * received without encoding anything again.
 */
import type { Id } from '../../base/bytes.js'
import { inChunks } from '../../base/collections.js'
import { canonicalReceipt } from '../../base/receipt-text.js'
import type { OwnReceiptFact, PageFact } from './facts.js'

/**
 * The rows of a full page, and the longest text of a page. The latter bounds what a node keeps in
 * memory, and what a client receives about the transactions of others.
 */
export const PAGE_LIMITS = { rows: 32, characters: 8192 } as const

/** Stands for the receipt of the previous row of the same page. */
export const SAME_RECEIPT = 0

/** A page of this node, with the indexes of its first and last transaction. */
export interface OwnPage extends PageFact {
  first: number
  last: number
}

/** Returns the pages of receipt facts that ascend by index, or undefined if one is too long. */
export function pagesOf(batchId: Id, receipts: readonly OwnReceiptFact[]): OwnPage[] | undefined {
  const pages: OwnPage[] = []
  for (const rows of inChunks(receipts, PAGE_LIMITS.rows)) {
    const [first, last, text] = [rows[0], rows.at(-1), textOf(rows)]
    if (!first || !last || text === undefined) return undefined
    pages.push({ type: 'page', batchId, text, first: first.index, last: last.index })
  }
  return pages
}

function textOf(rows: readonly OwnReceiptFact[]): string | undefined {
  let text = ''
  let previous: { receipt: unknown; text: string } | undefined
  for (const { index, txId, receipt, heightsText } of rows) {
    const own = previous && previous.receipt === receipt ? previous : { receipt, text: canonicalReceipt(receipt) }
    text += `${previous ? ',' : '['}[${index},"${txId}",${own.text === previous?.text ? SAME_RECEIPT : own.text}${heightsText}]`
    if (text.length >= PAGE_LIMITS.characters) return undefined
    previous = own
  }
  return `${text}]`
}
