/**
 * Reads a file in the encoding that `--encoding` names. Almost any bytes are some text in such an
 * encoding, and an import is permanent, so this also refuses text that is likely to be garbled.
 */
import { isUtf8 } from 'node:buffer'
import { MusigError } from '../../base/errors.js'
import { lineEnds, readTextChunks } from '../../base/text-decoding.js'
import type { InputFile } from './input-file.js'

export const SAVE_AS_UTF8 = 'save it with the encoding UTF-8 (in a spreadsheet: Save as, CSV UTF-8)'

/** Returns U+FFFD for bytes that the encoding lacks. Without a chunk, it ends the text. */
type Decode = (chunk?: Uint8Array) => string

/**
 * Node's decoder gives other characters than the Encoding Standard for thousands of Korean and Big5
 * codes, so iconv-lite is used, except where that one differs or lacks the encoding.
 */
const DECODED_BY_NODE = ['gbk', 'gb18030', 'iso-2022-jp', 'macintosh', 'x-mac-cyrillic']

async function openDecoder(encoding: string): Promise<Decode> {
  if (DECODED_BY_NODE.includes(encoding)) {
    // The standard reads GBK as its superset, and Node does not.
    const decoder = new TextDecoder(encoding === 'gbk' ? 'gb18030' : encoding)
    return (chunk) => decoder.decode(chunk, { stream: chunk !== undefined })
  }
  const { default: iconv } = await import('iconv-lite')
  if (!iconv.encodingExists(encoding))
    throw new MusigError('BAD_INPUT', `a file in ${encoding} cannot be imported; ${SAVE_AS_UTF8}`)
  const decoder = iconv.getDecoder(encoding)
  return (chunk) => (chunk ? decoder.write(Buffer.from(chunk)) : (decoder.end() ?? ''))
}

/** Yields the decoded text in parts whose lines end in `\n`. */
function readWith(decode: Decode, file: InputFile): AsyncGenerator<string> {
  async function* asUtf8(): AsyncGenerator<Uint8Array> {
    for await (const chunk of file.chunks()) yield Buffer.from(decode(chunk))
    yield Buffer.from(decode())
  }
  return readTextChunks(asUtf8(), file.name)
}

/** A byte that an encoding lacks can also become a control character, as when Windows-1250 is read as ISO-8859-2. */
const UNDECODED = /[\ufffd\u0080-\u009f]/

/** Throws `BAD_INPUT` with the first line that is not text in this encoding. */
export async function* readInEncoding(file: InputFile, encoding: string): AsyncGenerator<string> {
  let line = 1
  for await (const text of readWith(await openDecoder(encoding), file)) {
    const badAt = text.search(UNDECODED)
    line += lineEnds(text, badAt < 0 ? text.length : badAt)
    if (badAt >= 0)
      throw new MusigError(
        'BAD_INPUT',
        `${file.name}, line ${line}, is not text in ${encoding}; name another encoding, or ${SAVE_AS_UTF8}`,
      )
    yield text
  }
}

/**
 * A short text in another encoding can be valid UTF-8 by chance, as “NESCAFÉ®” is in Windows-1252. It then
 * reads as a rare letter, so only a cell that reads as ordinary text counts as UTF-8.
 */
const ORDINARY_TEXT = [
  /\ufeff|[\u{1f300}-\u{1faff}]/u,
  /[A-Za-z][a-z][À-ſ]|[À-ſ][a-z]{2}/,
  /[\p{sc=Cyrillic}\p{sc=Greek}\p{sc=Arabic}\p{sc=Hebrew}]{4}/u,
  /[\u4e00-\u9fff\u3040-\u30ff\p{sc=Hangul}\p{sc=Thai}\p{sc=Devanagari}]{2}/u,
]
/** In these encodings, common words form one or two letters of UTF-8, as “女” forms “Ů” in GBK. */
const OFTEN_LIKE_UTF8 = ['gbk', 'gb18030', 'big5', 'euc-jp', 'euc-kr', 'shift_jis', 'windows-874']
/** In all other encodings, these are enough. The first has the Latin letters, punctuation and symbols. */
const SHORT_ORDINARY_TEXT = [
  /[\u00a0-\u00ff\u1e00-\u27bf]/,
  /[A-Za-z][Ā-ſȘ-ț]|[Ā-ſȘ-ț][A-Za-z]/,
  // macOS can store an accent after its letter.
  /[A-Za-z][\u0300-\u0303\u0308\u0327]/,
  /[\p{sc=Cyrillic}\p{sc=Greek}\p{sc=Arabic}\p{sc=Hebrew}\p{sc=Armenian}]{2}/u,
  // The other scripts of India, South-East Asia, Georgia and Ethiopia.
  /[\u0900-\u17ff]{2}/,
  // A surname can have one character. After a letter, it is more likely “é”, a no-break space and “»”.
  /(?<![A-Za-z])[\u4e00-\u9fff\p{sc=Hangul}]/u,
]

function isOrdinary(text: string, encoding: string): boolean {
  const patterns = OFTEN_LIKE_UTF8.includes(encoding) ? ORDINARY_TEXT : [...ORDINARY_TEXT, ...SHORT_ORDINARY_TEXT]
  return patterns.some((pattern) => pattern.test(text))
}

/** These bytes are never a part of a longer character. */
const CELL_END = /[,;\t"]/
/** A longer line is checked in parts, so that it need not fit into memory. */
const MAX_LINE_LENGTH = 1 << 20

/**
 * Throws `BAD_INPUT` if a part of a file is UTF-8, as after two files were joined. The encoding would turn
 * its “José” into “JosÃ©”.
 */
export async function refuseMixedEncodings(file: InputFile, encoding: string): Promise<void> {
  let utf8Line: number | undefined
  let otherLine: number | undefined
  for await (const { bytes, line } of cellsBeyondAscii(file)) {
    if (!isUtf8(bytes)) otherLine ??= line
    else if (isOrdinary(bytes.toString(), encoding)) utf8Line ??= line
    if (utf8Line && otherLine)
      throw new MusigError(
        'BAD_INPUT',
        `${file.name} mixes two encodings: line ${utf8Line} has UTF-8, which ${encoding} would garble, and line ${otherLine} has another; correct these lines, and ${SAVE_AS_UTF8}`,
      )
  }
}

/** Throws `BAD_INPUT` if a file that is valid UTF-8 may be so by chance. Characters of three bytes hardly ever are. */
export async function refuseChanceUtf8(file: InputFile, encoding: string): Promise<void> {
  let firstLine: number | undefined
  for await (const { bytes, line } of cellsBeyondAscii(file)) {
    if (bytes.some((byte) => byte >= 0xe0) || isOrdinary(bytes.toString(), encoding)) return
    firstLine ??= line
  }
  throw new MusigError(
    'BAD_INPUT',
    `${file.name}, line ${firstLine}, can be read both as UTF-8 and as ${encoding}; ${SAVE_AS_UTF8} if it is not, and leave out --encoding`,
  )
}

async function* cellsBeyondAscii(file: InputFile): AsyncGenerator<{ bytes: Buffer; line: number }> {
  const oneCharacterPerByte: Decode = (chunk) => (chunk ? Buffer.from(chunk).toString('latin1') : '\n')
  let line = 1
  let unfinished = ''
  for await (const text of readWith(oneCharacterPerByte, file)) {
    const lines = (unfinished + text).split('\n')
    const firstLine = line
    line += lines.length - 1
    unfinished = (lines.at(-1) ?? '').length > MAX_LINE_LENGTH ? '' : (lines.pop() ?? '')
    for (const [i, one] of lines.entries())
      for (const cell of /\P{ASCII}/u.test(one) ? one.split(CELL_END) : [])
        if (/\P{ASCII}/u.test(cell)) yield { bytes: Buffer.from(cell, 'latin1'), line: firstLine + i }
  }
}
