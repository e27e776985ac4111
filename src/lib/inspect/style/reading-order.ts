/** Keeps a sentence readable if it contains a name that is written from right to left. */

/**
 * Inserts a left-to-right mark between right-to-left text and a following number. Without the mark,
 * a browser would display the number before the text.
 */
export function inReadingOrder(escaped: string): string {
  return escaped.replace(/([\u0590-\u08ff\ufb1d-\ufdff\ufe70-\ufefc])(?=[^\p{L}\p{N}&]{1,6}\p{N})/gu, '$1\u200e')
}
