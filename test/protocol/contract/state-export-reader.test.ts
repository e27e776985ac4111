/** A state export is read back as it was written, and every damaged one is rejected. */
import { createHash } from 'node:crypto'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../src/lib/base/bytes.js'
import { MusigError } from '../../../src/lib/base/errors.js'
import {
  BYTES_PER_LINE,
  EXPORT_LIMITS,
  encodeExport,
  type StateContent,
} from '../../../src/lib/protocol/contract/state-export.js'
import { readExport } from '../../../src/lib/protocol/contract/state-export-reader.js'
import { digestOfEntries } from '../../../src/lib/protocol/machines/keyed-state-digest.js'
import type { StoredEntry } from '../../../src/lib/protocol/machines/keyed-state-machine.js'

/** In UTF-8 byte order, which differs from the order of UTF-16 units for the last two keys. */
const ENTRIES: StoredEntry[] = [
  ['a', '{"10":1.5,"9":"line\\nbreak"}'],
  ['b "quoted"', '[false,null,"\u2028"]'],
  ['\uff21', '0'],
  ['\u{1f600}', '"é"'],
]
const source = { cluster: 'bank', clusterId: '11'.repeat(32), epoch: 2, batches: 3, transactions: 4, isCurrent: true }
const header = { machine: `sha256:${'22'.repeat(32)}/keyed`, digest: toHex(digestOfEntries(ENTRIES)), source }
const headerFor = ({ type }: StateContent) => (type === 'entries' ? header : { ...header, machine: 'append/3' })

async function* streamOf<T>(items: Iterable<T>): AsyncGenerator<T> {
  yield* items
}

async function textOf(content: StateContent): Promise<string> {
  let text = ''
  for await (const chunk of encodeExport({ header: headerFor(content), ...content })) text += chunk
  return text
}

const exportOf = (entries: readonly StoredEntry[]) => textOf({ type: 'entries', entries: streamOf([entries]) })

async function read(input: string | Buffer, chunkBytes = 65_536): Promise<StoredEntry[] | Uint8Array> {
  const bytes = Buffer.from(input)
  const chunks = Array.from({ length: Math.ceil(bytes.length / chunkBytes) }, (_, i) =>
    bytes.subarray(i * chunkBytes, (i + 1) * chunkBytes),
  )
  const state = await readExport(streamOf(chunks), 'state.jsonl')
  const entries: StoredEntry[] = []
  if (state.type === 'entries') for await (const group of state.entries) entries.push(...group)
  assert.equal(state.header, headerFor(state))
  return state.type === 'snapshot' ? state.snapshot : entries
}

async function refused(input: string | Buffer, reason: RegExp, chunkBytes?: number): Promise<void> {
  const error: unknown = await read(input, chunkBytes).then(
    () => assert.unreachable(`accepted: ${input}`),
    (error) => error,
  )
  assert.instance(error, MusigError, String(error))
  assert.match((error as MusigError).message, reason)
}

test('the text is as the reference describes it', async () => {
  const [first, ...others] = (await exportOf(ENTRIES)).split('\n')
  const { machine, digest } = header
  assert.is(first, JSON.stringify({ format: 'musig-state', version: 1, machine, content: 'entries', digest, source }))
  const content = others.slice(0, -2)
  assert.is(content[0], '{"key":"a","value":{"10":1.5,"9":"line\\nbreak"}}')
  const checksum = createHash('sha256')
    .update(`${content.join('\n')}\n`)
    .digest('hex')
  assert.equal(others.slice(-2), [JSON.stringify({ lines: 4, checksum }), ''])
})

test('entries survive other line endings, encodings, spacing and chunk boundaries', async () => {
  const text = await exportOf(ENTRIES)
  const windows = text.replaceAll('\n', '\r\n')
  const variants = [
    ...[text, windows, text.trimEnd(), `\ufeff${text}`, `\n${text.replaceAll('\n', ' \n\n')}`],
    text.replace(
      '{"key":"a","value":{"10":1.5,"9":"line\\nbreak"}}',
      '{"value": {"9":"line\\nbreak", "10":1.50}, "key": "\\u0061"}',
    ),
    Buffer.from(`\ufeff${windows}`, 'utf16le'),
  ]
  for (const variant of variants) for (const size of [1, 7, 65_536]) assert.equal(await read(variant, size), ENTRIES)
  await refused(windows.replace('"value":0', '"value":'), /line 4: not a JSON object/, 1)
})

test('snapshots of any length are read back', async () => {
  for (const length of [0, 1, BYTES_PER_LINE, 2 * BYTES_PER_LINE + 1]) {
    const snapshot = Uint8Array.from({ length }, (_, i) => i % 251)
    assert.is(Buffer.compare((await read(await textOf({ type: 'snapshot', snapshot }))) as Uint8Array, snapshot), 0)
  }
})

test('an export that is cut off anywhere is rejected', async () => {
  for (const text of [await exportOf(ENTRIES), await textOf({ type: 'snapshot', snapshot: new Uint8Array(9) })]) {
    const bytes = Buffer.from(text.trimEnd())
    for (let length = 0; length < bytes.length; length++)
      await refused(bytes.subarray(0, length), /cut off|is not a state export/)
  }
})

test('changed, missing, repeated and additional lines are rejected', async () => {
  const text = await exportOf(ENTRIES)
  const lines = text.split('\n')
  await refused(text.replace('"value":0', '"value":1'), /checksum does not match/)
  await refused(lines.filter((_, i) => i !== 2).join('\n'), /has 3 lines of content, but its trailer counts 4/)
  await refused([lines[0], lines[1], ...lines.slice(1)].join('\n'), /line 3: the key “a” does not follow “a”/)
  await refused(text + text, /line 7: text follows the trailer/)
  await refused(text.replace('"version":1', '"version":2'), /version 2 of the export format.*upgrade musig/)
  await refused(text.replace(header.machine, 'append/3'), /“entries” does not fit the state machine append\/3/)
  await refused(text.replace(header.machine, 'ledger/4'), /line 2: the value of “a” is not an account/)
  await refused(text.replace('"content"', '"more":1,"content"'), /header: unknown field “more”/)
})

test('a correct checksum does not make false or unstorable entries acceptable', async () => {
  await refused(await exportOf(ENTRIES.slice(1)), /states the digest \w+, but its entries have the digest/)
  await refused(await exportOf([...ENTRIES].reverse()), /does not follow/)
  const wrong: [StoredEntry, RegExp][] = [
    [['', '1'], /is not a key/],
    [['k'.repeat(129), '1'], /is not a key/],
    [['e\u0301', '1'], /is not a key/],
    [['a', 'null'], /not null/],
    [['a', '1e999'], /Infinity/],
    [['a', `${'['.repeat(50_000)}${']'.repeat(50_000)}`], /levels of nesting/],
    [['a', `"${'x'.repeat(1024 * 1024)}"`], /more than 1048576 bytes/],
    [['a', `"${'x'.repeat(EXPORT_LIMITS.lineLength)}"`], /line 2, is longer than 4194304 characters/],
  ]
  for (const [entry, reason] of wrong) await refused(await exportOf([entry]), reason)
})

test('a snapshot must be base64 in lines of the fixed size', async () => {
  const text = await textOf({ type: 'snapshot', snapshot: new Uint8Array(3) })
  await refused(text.replace('AAAA', 'AA?A'), /not base64/)
  await refused(text.replace('{"bytes":"AAAA"}\n', '$&$&'), /line 3: every line of a snapshot must hold/)
})

test.run()
