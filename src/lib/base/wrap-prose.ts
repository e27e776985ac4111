/**
 * Fits a message into a terminal. It is broken only between words, never within a path or a command,
 * and a command that it suggests gets a line of its own, so that the user can copy it.
 *
 * `wrap-ansi` would break a path or a command at any space. It also normalizes Unicode, so a path
 * that the user copies could name another file.
 */
import { plain } from './sanitize-output.js'
import { wrapWords } from './terminal-width.js'

/** A word, which may contain spaces between a shell's quotes. */
const WORD = /(?:\\\S|(?<![\p{L}\d])'[^']*'|\S)+/gu
/** The first two words of a command. The second one tells it from a sentence about the program. */
const COMMAND_START =
  /^[“(]?(?:musig (?:access|bench|cluster|deploy|explorer|inspect|keys|machine|manifest|peer|query|sign|signer|sim|state|tx|verify)\b|npm (?:install|run|test)\b|(?:cd|chmod|npx|sudo|systemctl) \S)/
/** The words with which a sentence goes on after a command. */
const PROSE_WORD = /^(?:a|and|are|as|at|for|from|if|in|is|it|lists|of|on|or|says|shows|that|the|then|to|with|·|\(.*)$/
/** The word before a command that the user is advised to run. */
const ADVICE = /(?::|^(?:·|or|run|then|use|with))$/
/** The punctuation that ends a clause. A lone full stop is a folder. */
const CLAUSE_END = /(?<=[^. ])[.,;?]$/
const PATH_START = /^[“(]?(?:~|\.{1,2})?\//
/** How many words after the start of a path are searched for its rest. */
const PATH_WORDS = 3
const COMMAND_INDENT = '  '

/**
 * Returns the lines of a message for this width. A longer line holds one word or command, which the
 * terminal continues without a line break. Text that is indented or has aligned columns is already
 * laid out, and stays as it is.
 */
export function wrapProse(text: string, width: number): string[] {
  const safe = plain(text)
  if (/^ | {2}|^$/.test(safe)) return [safe]
  const words = safe.match(WORD) ?? []
  const lines: string[] = []
  let paragraph: string[] = []
  const endParagraph = () => {
    if (paragraph.length > 0) lines.push(...wrapWords(paragraph, width))
    paragraph = []
  }
  for (let start = 0; start < words.length; ) {
    const isCommand = COMMAND_START.test(`${words[start]} ${words[start + 1] ?? ''}`)
    const end = isCommand ? endOfCommand(words, start) : endOfPath(words, start)
    const unit = words.slice(start, end).join(' ')
    const endsClause = end === words.length || words[end] === '·' || CLAUSE_END.test(unit)
    const isSuggested = isCommand && endsClause && /^\w/.test(unit) && ADVICE.test(words[start - 1] ?? '')
    if (isSuggested) {
      endParagraph()
      lines.push(COMMAND_INDENT + unit.replace(CLAUSE_END, ''))
    } else paragraph.push(unit)
    start = isSuggested && words[end] === '·' ? end + 1 : end
  }
  endParagraph()
  return lines
}

/** Returns the index after the last word of the command that begins at `start`. */
function endOfCommand(words: readonly string[], start: number): number {
  for (let end = start + 1; end < words.length; end++) {
    const [last = '', next = ''] = words.slice(end - 1, end + 1)
    if (CLAUSE_END.test(last) || /[”)]$/.test(last)) return end
    // A cluster or a key may have any name, so a word after a flag is its value unless prose follows.
    const isValue = last.startsWith('--') && next !== '·' && /^(?:--|&&|·|$)/.test(words[end + 1] ?? '')
    if (PROSE_WORD.test(next) && !isValue) return end
  }
  return words.length
}

/** Returns the index after the word at `start`, or after the path with spaces that it begins. */
function endOfPath(words: readonly string[], start: number): number {
  let end = start + 1
  if (!PATH_START.test(words[start] ?? '')) return end
  for (let next = end; next < Math.min(words.length, end + PATH_WORDS); next++) {
    const [last = '', word = ''] = words.slice(next - 1, next + 1)
    if (CLAUSE_END.test(last) || last.endsWith(':') || PATH_START.test(word)) break
    if (word.includes('/')) end = next + 1
  }
  return end
}
