/** Decodes the input of an import: by its byte order mark, else in the encoding that `--encoding` names, else as UTF-8. */
import { MusigError } from '../../../base/errors.js'
import { encodingOfMark, isUnicode, lineEnds, readTextChunks } from '../../../base/text-decoding.js'
import type { InputFile } from './input-file.js'
import type { Text } from './progress-notes.js'

const SAVE_AS_UTF8 = 'save it with the encoding UTF-8 (in a spreadsheet: Save as, CSV UTF-8)'
const REMEDY = `${SAVE_AS_UTF8}, or name its encoding, as in --encoding windows-1252`
const MAX_MARK_BYTES = 3

/** The names under which iconv-lite has the tables of the Encoding Standard. */
const ICONV_NAMES: Readonly<Record<string, string>> = { gbk: 'gb18030', 'x-mac-cyrillic': 'macukraine' }
/** A byte that an encoding lacks becomes U+FFFD, or in ISO 8859 a control character. */
const UNDECODED = /[\ufffd\u0080-\u009f]/

export async function textOf(file: InputFile, named = 'utf-8'): Promise<Text> {
  const encoding = encodingOfMark(await firstBytes(file)) ?? named
  if (isUnicode(encoding)) return () => readTextChunks(file.chunks(), file.name, REMEDY, encoding)
  return () => readInEncoding(file, encoding)
}

/** Throws `BAD_INPUT` with the first line that is not text in this encoding. */
async function* readInEncoding(file: InputFile, encoding: string): AsyncGenerator<string> {
  // Node's decoder gives other characters than the Encoding Standard for thousands of Korean and Big5 codes.
  const { default: iconv } = await import('iconv-lite')
  const name = ICONV_NAMES[encoding] ?? encoding
  if (!iconv.encodingExists(name))
    throw new MusigError('BAD_INPUT', `a file in ${encoding} cannot be imported; ${SAVE_AS_UTF8}`)
  const decoder = iconv.getDecoder(name)
  async function* asUtf8(): AsyncGenerator<Uint8Array> {
    for await (const chunk of file.chunks()) yield Buffer.from(decoder.write(Buffer.from(chunk)))
    yield Buffer.from(decoder.end() ?? '')
  }
  let line = 1
  for await (const text of readTextChunks(asUtf8(), file.name, SAVE_AS_UTF8)) {
    const badAt = text.search(UNDECODED)
    line += lineEnds(text, badAt < 0 ? text.length : badAt)
    if (badAt >= 0)
      throw new MusigError(
        'BAD_INPUT',
        `${file.name}, line ${line}, is not text in ${encoding}; name another encoding, or ${SAVE_AS_UTF8}`,
      )
    // The library's tables for the Mac are older than the euro, which took the place of this sign.
    yield name.startsWith('mac') ? text.replaceAll('¤', '€') : text
  }
}

async function firstBytes(file: InputFile): Promise<Uint8Array> {
  let start = Buffer.alloc(0)
  for await (const chunk of file.chunks()) {
    start = Buffer.concat([start, chunk])
    if (start.length >= MAX_MARK_BYTES) break
  }
  return start
}
