/** The words of a title or of a search, in one form for the indexes and the page. */

/** Unicode does not treat these as letters with an accent, although customers do. */
const PLAIN_LETTERS: Record<string, string> = { ß: 'ss', æ: 'ae', œ: 'oe', ø: 'o', ł: 'l', đ: 'd', ı: 'i' }

/** Returns the words in small letters, and without accents. */
export function wordsOf(text: string): string[] {
  const plain = text
    .normalize('NFKD')
    .toLowerCase()
    .replace(/\p{M}|[ßæœøłđı]/gu, (letter) => PLAIN_LETTERS[letter] ?? '')
  return plain.normalize().match(/[\p{L}\p{N}]+/gu) ?? []
}

/** A key has at most 128 bytes, so it gets only the beginning of a text. */
export function keyPartOf(text: string): string {
  return text.length > 16 ? [...text].slice(0, 16).join('') : text
}

/** Returns the words by which a title is found. A transaction has at most 64 keys, so these are the first ten. */
export function searchWordsOf(title: string): string[] {
  const words = wordsOf(title).filter((word) => word.length >= 2)
  return [...new Set(words.map(keyPartOf))].slice(0, 10)
}
