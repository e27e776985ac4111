/** The flags that say how `tx submit --batch` reads a table. */
import { Flags } from '@oclif/core'
import { MusigError } from '../../base/errors.js'
import { excerpt } from '../../base/normalize-user-input.js'

const forTables = { dependsOn: ['batch'] }

export const tableFlags = {
  field: Flags.string({
    description: 'Add this field to every row of a table, as in op=addItem. Repeat the flag for further fields.',
    multiple: true,
    multipleNonGreedy: true,
    helpValue: 'NAME=VALUE',
    ...forTables,
  }),
  number: Flags.string({
    description:
      'The columns of a table, or fields of --field, that are numbers. An empty cell in such a column is left out of the payload.',
    multiple: true,
    multipleNonGreedy: true,
    delimiter: ',',
    helpValue: 'NAME,NAME…',
    ...forTables,
  }),
  boolean: Flags.string({
    description:
      'The columns of a table, or fields of --field, that are Booleans: true or false, yes or no, 1 or 0. An empty cell in such a column is left out of the payload.',
    multiple: true,
    multipleNonGreedy: true,
    delimiter: ',',
    helpValue: 'NAME,NAME…',
    ...forTables,
  }),
  encoding: Flags.string({
    description:
      'The encoding of a file that is not UTF-8, such as windows-1252, iso-8859-2 or shift_jis. A byte order mark overrides it, and a file of --rest is always UTF-8.',
    helpValue: 'NAME',
    ...forTables,
  }),
  'decimal-mark': Flags.option({
    description: 'The character before the decimals in the columns of --number. Default: a point.',
    options: ['.', ','] as const,
    ...forTables,
  })(),
  delimiter: Flags.string({
    description:
      'The character between the cells of a table, or “tab”. Default: the comma, semicolon, tab or “|” that the header has.',
    helpValue: 'C',
    ...forTables,
  }),
}

/** Returns the standard name of an encoding. Throws `BAD_INPUT`. */
export function encodingOf(typed: string | undefined): string | undefined {
  if (typed === undefined) return undefined
  const name = typed
    .trim()
    .toLowerCase()
    .replace(/^latin-/, 'latin')
    .replace(/^cp932$/, 'shift_jis')
  try {
    return new TextDecoder(name).encoding
  } catch {
    throw new MusigError(
      'BAD_INPUT',
      `--encoding is “${excerpt(typed)}”, which is not a known encoding; give a name such as windows-1252, iso-8859-2, macintosh, shift_jis or gbk`,
    )
  }
}

/** The parsed values of `tableFlags`. */
interface TableFlags {
  field?: string[] | undefined
  number?: string[] | undefined
  boolean?: string[] | undefined
  'decimal-mark'?: '.' | ',' | undefined
  delimiter?: string | undefined
}

/** Throws `BAD_INPUT`. */
export function tableOptionsOf({ field = [], number = [], boolean = [], ...flags }: TableFlags) {
  const delimiter = flags.delimiter === 'tab' || flags.delimiter === '\\t' ? '\t' : flags.delimiter
  if (delimiter !== undefined && !/^[^"\r\n]$/u.test(delimiter))
    throw new MusigError('BAD_INPUT', `--delimiter is “${excerpt(delimiter)}”; give one character, or “tab”`)
  const fields = field.map((typed) => {
    const at = typed.indexOf('=')
    if (at < 1) throw new MusigError('BAD_INPUT', `--field is “${excerpt(typed)}”; write NAME=VALUE, as in op=addItem`)
    return [typed.slice(0, at).normalize(), typed.slice(at + 1)] as const
  })
  const numbers = number.map((name) => name.trim().normalize())
  const booleans = boolean.map((name) => name.trim().normalize())
  return {
    fields,
    numbers,
    booleans,
    delimiter,
    decimalMark: flags['decimal-mark'],
  }
}
