// runs in CI
/** The input of an import is read as people save it, and an error names the place in their file. */
import { Readable } from 'node:stream'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { encodingOf, tableOptionsOf } from '../../../src/lib/tools/cli/table-flags.js'
import { ImportSource, type SourceOptions } from '../../../src/lib/tools/cluster/import/import-source.js'
import { MAX_RECORD_LENGTH } from '../../../src/lib/tools/cluster/import/json-records.js'
import type { TableOptions } from '../../../src/lib/tools/cluster/import/table-records.js'

const MACHINE = 'sha256:ab/5/keyed'
type Options = Partial<TableOptions> &
  Partial<Pick<SourceOptions, 'deps' | 'encoding'>> & { name?: string; machine?: string; warnings?: string[] }

async function readInChunks(bytes: Buffer, size: number, options: Options): Promise<unknown> {
  const {
    name = 'input',
    machine = MACHINE,
    deps,
    encoding,
    warnings,
    ...table
  } = { deps: 'auto' as const, ...options }
  const chunks = Array.from({ length: Math.ceil(bytes.length / size) }, (_, i) =>
    bytes.subarray(i * size, (i + 1) * size),
  )
  const input = { name, chunks: () => Readable.from(chunks), close: async () => {} }
  const rows: [number, unknown][] = []
  try {
    const source = await ImportSource.open(
      input,
      { deps, encoding, table: { fields: [], numbers: [], ...table } },
      (message) => warnings?.push(message),
    )
    for await (const group of source.read(machine))
      for (const { line, content } of group) rows.push([line, JSON.parse(Buffer.from(content.payload).toString())])
    return rows
  } catch (error) {
    return String((error as Error).message)
  }
}

/** Returns the numbers and payloads of the rows, or the error. The size of the chunks must not matter. */
async function read(content: string | Buffer, options: Options = {}): Promise<unknown> {
  const whole = await readInChunks(Buffer.from(content), 65_536, options)
  assert.equal(await readInChunks(Buffer.from(content), 5, options), whole)
  return whole
}

const refuses = async (content: string | Buffer, error: RegExp, options: Options = {}) =>
  assert.match(String(await read(content, options)), error)

test('a table gives text unless a column is declared as a number, however a spreadsheet has saved it', async () => {
  const options = { fields: [['op', 'add'] as const, ['shelf', '3'] as const], numbers: ['price', 'shelf'] }
  const expected = [
    [2, { op: 'add', shelf: 3, id: '007', name: 'Säge; 5", "neu"\nblau', price: 1.5 }],
    [4, { op: 'add', shelf: 3, id: '1e3', name: '' }],
  ]
  const table = (delimiter: string, price = '1.50') =>
    [
      ['id', 'name', 'price'],
      ['007', '"Säge; 5"", ""neu""\nblau"', price],
      ['', '', ''],
      ['1e3', '', ''],
    ]
      .map((cells) => cells.join(delimiter))
      .join('\r\n')
  for (const saved of [
    table(','),
    table(', '),
    `\ufeff${table(';')}\r\n\r\n`,
    `sep=|\r\n${table('|')}`,
    Buffer.from(`\ufeff${table('\t')}`, 'utf16le'),
  ])
    assert.equal(await read(saved, options), expected)
  assert.equal(await read('id\nSum\nb'), [
    [2, { id: 'Sum' }],
    [3, { id: 'b' }],
  ])
  assert.equal(await read(table(';', '1,5'), { ...options, decimalMark: ',' }), expected)
  assert.equal(await read('op,payload,transaction,deps\nx,1,2,3'), [
    [2, { op: 'x', payload: '1', transaction: '2', deps: '3' }],
  ])
})

test('a table that could be misread is refused with its row', async () => {
  const numbers = { numbers: ['n'] }
  await refuses('id,n\n"a\nb",1\nc,"1,234"', /^input, row 3: “1,234” in the column “n” has a “,”/, numbers)
  await refuses('id;n\na;1.234', /row 2: “1.234” .* is ambiguous/, numbers)
  await refuses('id,n\na,$5', /row 2: “\$5” .* is not a number/, numbers)
  await refuses('id,n\na,9007199254740993', /row 2: .* cannot be kept exactly/, numbers)
  await refuses('id,m\na,1', /row 1: --number names “n”, but the header has only “id”, “m”/, numbers)
  await refuses('id,n\na,1,5', /row 2: column 3 has “5”/)
  await refuses('id,n\na,1\nTotal', /row 3: it has 1 of the header’s 2 cells/)
  await refuses('id,n\na,1\nid,n', /row 3: it repeats the header/)
  await refuses('id,n\nTotal,1\na,1\nTotal,2\n\n', /row 4: the last row looks like a total/)
  await refuses('id,id\na,b', /row 1: .* “id” twice/)
  await refuses('id;price, net\na;1', /has “,” and “;”; say with --delimiter/)
  await refuses('id,n\na,1\n"b,2\nc,3', /row 3: a quotation mark is never closed/)
  for (const row of ['"5" disk",2', 'b, "2"', '"b,2\n"c",3', '"a ""b"" c" d,2'])
    await refuses(`id,n\na,1\n${row}\nc,3`, /row 3: a cell has a stray quotation mark/)
  for (const total of ['Total,1,EUR', 'Sum:,EUR 1,', ',Total,1 kg'])
    await refuses(`id,n,unit\na,1,EUR\n${total}`, /row 3: the last row looks like a total/)
  await refuses(',id,n\n0,a,1\n1,Total,1', /row 3: the last row looks like a total/)
  await refuses(',n\nMazda,1', /row 2: column 1 has “Mazda”, but no name/)
  await refuses(Buffer.from('id,n\na,1\nSäge,2', 'latin1'), /line 3, is not UTF-8; .*CSV UTF-8/)
  await refuses('id\na', /need keys; add --deps auto/, { deps: undefined })
})

test('ditto marks do not join their rows, and a cell may still have line breaks', async () => {
  for (const table of [
    'id|n\na|1\nb|"\nc|"\n',
    'id|n|m\na|1|x\nb|"|y\nc|2|z\nd|"|z',
    'id|n\na|1\n"|2\n"|3',
    'id\na\n"\n"\nb',
  ])
    for (const delimiter of '\t,;') await refuses(table.replaceAll('|', delimiter), /row 3: .*ditto mark/)
  await refuses('id\tn\na\t"\nb\t12"\n', /row 2: .*ditto mark/)
  assert.equal(await read('id,at\na,"1 Main St\nSalem, OR"'), [[2, { id: 'a', at: '1 Main St\nSalem, OR' }]])
})

test('row numbers, inch marks and short decimals are read as other programs write them', async () => {
  const warnings: string[] = []
  assert.equal(await readInChunks(Buffer.from('"","id"\n"1","a"\n7,b'), 5, { warnings }), [
    [2, { id: 'a' }],
    [3, { id: 'b' }],
  ])
  assert.match(warnings.join('\n'), /^the first column of input has no name.*$/)
  for (const delimiter of ['\t', ',', ', ', '§'])
    assert.equal(
      await read(['a"', 'b"', 'c\n12" x 3"', '"""x"" y"', '5"'].join(delimiter), { delimiter: delimiter[0] }),
      [[2, { 'a"': '12" x 3"', 'b"': '"x" y', c: '5"' }]],
    )
  assert.equal(await read('w"\th"\n"Big" saw\t1,5"'), [[2, { 'w"': '"Big" saw', 'h"': '1,5"' }]])
  assert.equal(await read('a,b,c\n.5,-.25e1,000', { numbers: ['a', 'b', 'c'] }), [[2, { a: 0.5, b: -2.5, c: 0 }]])
  for (const cell of ['.', '-', 'e5']) await refuses(`a,b\n${cell},x`, /is not a number/, { numbers: ['a'] })
  assert.equal(await read('id,land\nTotal,France'), [[2, { id: 'Total', land: 'France' }]])
})

test('a column may be declared as a Boolean', async () => {
  const options = tableOptionsOf({ boolean: ['a', 'b', 'c', 'new'], field: ['new=yes'] })
  assert.equal(await read('a,b,c,d\nTRUE, 0,,true', options), [[2, { new: true, a: true, b: false, d: 'true' }]])
  await refuses('a,b,c\n1,maybe,1', /row 2: “maybe” in the column “b” is not a Boolean/, options)
  await refuses('a,b\n1,1', /row 1: --boolean names “c”/, options)
  await refuses('a\n1', /both name “a”/, tableOptionsOf({ boolean: ['a'], number: ['A'] }))
})

test('a named encoding applies to every file without a byte order mark', async () => {
  const encoding = encodingOf('CP1252')
  const expected = [[2, { id: 'Säge €' }]]
  assert.equal(await read(Buffer.from('id\nS\xe4ge \x80', 'latin1'), { encoding }), expected)
  for (const unicode of ['\ufeffid\nSäge €', Buffer.from('\ufeffid\nSäge €', 'utf16le')])
    assert.equal(await read(unicode, { encoding }), expected)
  // These bytes are valid UTF-8 too.
  assert.equal(await read(Buffer.from('id\nNESCAF\xc9\xae', 'latin1'), { encoding }), [[2, { id: 'NESCAFÉ®' }]])
  const unmarked = Buffer.from('id\nSaw', 'utf16le')
  assert.equal(await read(unmarked, { encoding: 'utf-16le' }), [[2, { id: 'Saw' }]])
  await refuses(unmarked, /has zero bytes, like UTF-16 .*--encoding/)
  const japanese = { encoding: encodingOf('Shift_JIS') }
  assert.equal(await read(Buffer.from('id\na\x93\xfa\x96\x7b', 'latin1'), japanese), [[2, { id: 'a日本' }]])
  await refuses(Buffer.from('id\na\x93', 'latin1'), /line 2, is not text in shift_jis/, japanese)
  await refuses('PK\x03\x04\x00', /is a workbook/, { encoding })
  await refuses(Buffer.from('id\nSäge', 'latin1'), /--encoding windows-1252/)
  assert.throws(() => encodingOf('ansi'), /not a known encoding/)
})

const bytesOf = (latin1: string) => Buffer.from(latin1, 'latin1')

test('a named encoding gives the characters of the Encoding Standard, or names the line that it lacks', async () => {
  for (const [name, bytes, id] of [
    ['windows-949', '\x8c\x63\xbe\xe4', '똠얌'],
    ['big5', '\x87\x40\x9d\xef', '䏰嘅'],
    ['gbk', '\xa2\xe3\x95\x32\x82\x36', '€𠀀'],
    ['macintosh', '\xdb 5', '€ 5'],
    ['x-mac-cyrillic', '\x80\xa2\xff', 'АҐ€'],
  ] as const)
    assert.equal(await read(bytesOf(`id\r\n${bytes}`), { encoding: encodingOf(name) }), [[2, { id }]], name)
  for (const [encoding, bytes] of [
    ['iso-8859-2', '\x8aimon'],
    ['windows-1252', 'a\x81'],
    ['big5', '\x81\x40'],
    ['euc-kr', '\xfe\xa1'],
  ])
    await refuses(bytesOf(`id\r\na\r\n${bytes}\r\nb`), /^input, line 3, is not text in /, { encoding })
})

test('a title is left out if it cannot be the header, and is otherwise named as the likely cause', async () => {
  for (const [title, row] of [
    ['Stock list\n', 3],
    ['Stock\n\n', 4],
    ['Stock list;;\r\n;;\r\n', 4],
    ['"Stock, March"\n\n', 4],
    ['Stock list\nExported in March\n\n', 5],
    ['# Exported: 2024-03-01, 10:00\n# Source: shop\n', 4],
  ] as const)
    for (const delimiter of ',;\t|')
      assert.equal(
        await read(`${title.replaceAll(';', delimiter)}${'id n unit\na 1 kg'.replaceAll(' ', delimiter)}`),
        [[row, { id: 'a', n: '1', unit: 'kg' }]],
        title + delimiter,
      )
  assert.equal(await read('# Source: shop\nname\nalice'), [[3, { name: 'alice' }]])
  await refuses('```csv\nname\nalice\n```', /a mark of Markdown/)
  assert.equal(await read('Stock, March\nid,n\na,1', { numbers: ['n'] }), [[3, { id: 'a', n: 1 }]])
  for (const table of ['Customer list\n\ntown\nBern', 'Customers\n\nname\nalice', 'Stock, March\nitem,n\na,1'])
    await refuses(table, /row 1, could be a title or the header/)
  for (const table of ['name\nSmith,John\nDoe,Jane', 'full name\nSmith, John\nDoe, Jane', 'Stock\nid;n\na;1'])
    await refuses(table, /row 2: column 2 has .* if the first row is a title/)
})

test('an empty row below a header, and signs in the name of a single column, change nothing', async () => {
  assert.equal(await read('id,n\n\na,1'), [[3, { id: 'a', n: '1' }]])
  for (const [table, name, rows] of [
    ['name\n\na\nb', 'name', [3, 4]],
    ['full name\r\r\na\r\r\nb', 'full name', [3, 5]],
    ['a|b\na\nb', 'a|b', [2, 3]],
    ['dc:title\na\nb', 'dc:title', [2, 3]],
  ] as const)
    assert.equal(await read(table), [
      [rows[0], { [name]: 'a' }],
      [rows[1], { [name]: 'b' }],
    ])
})

test('bars separate cells, and a rarer delimiter is named', async () => {
  assert.equal(await read('id|n\na|1'), [[2, { id: 'a', n: '1' }]])
  for (const delimiter of [':', '~', '\x1f', '   ']) await refuses(`id${delimiter}n\na${delimiter}1`, /--delimiter/)
  assert.equal(await read('id:n\na:1', { delimiter: ',' }), [[2, { 'id:n': 'a:1' }]])
})

test('--number and --boolean match a column in any letter case, and prefer the exact one', async () => {
  assert.equal(await read('PRICE,New\n1,no', { numbers: ['price'], booleans: ['new'] }), [
    [2, { PRICE: 1, New: false }],
  ])
  assert.equal(await read('n,N\n1,2', { numbers: ['N'] }), [[2, { n: '1', N: 2 }]])
})

test('an overlong first row is refused without reading the rest of it', async () => {
  for (const start of ['{"op":"', '[{"op":"', 'id,"']) {
    let length = 0
    async function* chunks(): AsyncGenerator<Uint8Array> {
      yield Buffer.from(start)
      for (const filler = Buffer.alloc(65_536, 'x'); length < 4 * MAX_RECORD_LENGTH; length += filler.length)
        yield filler
    }
    const readAll = async (): Promise<void> => {
      const input = { name: 'input', chunks, close: async () => {} }
      const source = await ImportSource.open(input, { deps: 'auto', table: { fields: [], numbers: [] } })
      for await (const group of source.read(MACHINE)) Array.from(group)
    }
    assert.match(await readAll().then(String, String), /has more than 8388608 characters/)
    assert.ok(length < 2 * MAX_RECORD_LENGTH, start)
  }
})

test('delimiters count towards the length of a row, and a long number is refused', async () => {
  const errorOf = async (row: string) =>
    String(await readInChunks(Buffer.from(`a,b\n${row}\n`), 65_536, { numbers: ['a'] }))
  assert.match(
    await errorOf(`1,2${','.repeat(MAX_RECORD_LENGTH + 200_000)}`),
    /row 2: the row has more than \d+ characters/,
  )
  assert.match(await errorOf(`1,2${','.repeat(70_000)}`), /row 2: the row has more than 65536 cells/)
  // Work that grows with the square of the length would exceed the time limit of this file.
  const zeros = '0'.repeat(1e6)
  for (const cell of [`${zeros}x`, `1${zeros}1`, `0.${zeros}1`, `1e${zeros}x`])
    assert.match(await errorOf(`${cell},2`), /row 2: .* (is not a number|cannot be kept)/)
})

test('JSON may be in lines, indented or in a list, and an operation may have any field', async () => {
  const operations = [
    { op: 'refund', transaction: 'T-1', note: '}],\\"{' },
    { op: 'send', payload: { to: [1, 2] } },
    { op: 'book', transaction: { id: 7 } },
  ]
  const numbered = (...numbers: number[]) => operations.map((operation, i) => [numbers[i], operation])
  assert.equal(await read(operations.map((one) => JSON.stringify(one)).join('\n\n')), numbered(1, 3, 5))
  assert.equal(await read(operations.map((one) => JSON.stringify(one, null, 2)).join('\n')), numbered(1, 6, 15))
  for (const indent of [0, 2]) assert.equal(await read(JSON.stringify(operations, null, indent)), numbered(1, 2, 3))
})

test('JSON is recognised by its content, whatever the name of its file', async () => {
  for (const text of ['{"op":1}', '[{"op":1}]', '[\n {"op":1}\n]'])
    assert.equal(await read(text, { name: 'a.csv' }), [[1, { op: 1 }]])
  assert.equal(await read('[id],n\na,1', { name: 'a.csv' }), [[2, { '[id]': 'a', n: '1' }]])
})

test('a retry file keeps the unchecked rows of a table with the flags that they need', async () => {
  const input = {
    name: 'a.csv',
    chunks: () => Readable.from([Buffer.from('id;n\n01;1\n"0\n2";2,5\n03;x')]),
    close: async () => {},
  }
  const table = {
    fields: [['op', 'add'] as const, ['new', 'no'] as const],
    numbers: ['n'],
    booleans: ['new'],
    decimalMark: ',' as const,
  }
  const source = await ImportSource.open(input, { deps: 'auto', table })
  const copy = (await Readable.from(source.copyAfter(2, undefined)).toArray()).flat().join('\n')
  await refuses(copy, /^input, in its copy of a\.csv, row 4: “x”/, { deps: undefined })
  assert.equal(
    await read(`{"payload":{"id":"01"},"deps":"auto"}\n${copy.replace(';x', ';3')}\n`, { deps: undefined }),
    [
      [1, { id: '01' }],
      [3, { op: 'add', new: false, id: '0\n2', n: 2.5 }],
      [4, { op: 'add', new: false, id: '03', n: 3 }],
    ],
  )
})

test('malformed JSON is refused with its line', async () => {
  await refuses('{"op":1}\n{"op":2\n{"op":3}', /not JSON: line 2/)
  await refuses('{\n"op":1\n}\n{\n"op":2,\n"op":3\n}', /line 6, has the name "op" twice/)
  await refuses('{\n"op":1\n}\n{\n"op":2', /not JSON: line 5/)
  await refuses('[\n{"op":1},\n{"op":}\n]', /not JSON: line 3/)
  await refuses('[{"op":1},\n{"op":2}', /lacks its “]”/)
  await refuses('[{"op":1},]', /a comma too many/)
  await refuses('[{"op":1}]\n[{"op":2}]', /text follows the end of the list/)
  await refuses('[{"op":1},2]', /item 2: not a JSON object/)
})

test.run()
