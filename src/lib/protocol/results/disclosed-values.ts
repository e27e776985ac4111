/** Checks the sealed values that a proof file discloses against its rows (reference/proof-verifier.md). */
import { fromHex, fromUtf8, shorten } from '../../base/bytes.js'
import type { Json } from '../../base/canonical-json.js'
import { MusigError } from '../../base/errors.js'
import { sha256Id } from '../../base/hash.js'
import { parseJson } from '../../base/json-depth.js'
import { harmlessLabel, isEnvelopeOf, splitEnvelope } from '../../base/sealed-envelope.js'

/** A sealed value in a proof file. `envelope` has its salt, its file name and its content, in hex. */
export interface Disclosure {
  reference: string
  envelope: string
}

/** A sealed value that a valid proof file discloses. It has `value`, `file`, or both for a file whose content is JSON. */
export interface ProvedSealedValue {
  reference: string
  /** The key of the row, and those of its fields that have the reference. */
  key: string
  fields: string[]
  /** What `open` passes to its check. */
  value?: Json
  /** The name and the type are those that `openFile` gives. Content that is not JSON, or too deep to print, is a file too. */
  file?: { name: string; type: string; content: Uint8Array }
}

type Row = { key: string; value: Json }

/** The field in which `musig-paxos/app` records the references of a row's sealed fields. */
const RECORD_FIELD = 'musig:sealed'

/** Throws `CHECK_FAILED` unless each value matches its reference, and a sealed field of a row has that reference. */
export function checkDisclosures(rows: readonly Row[], disclosures: readonly Disclosure[]): ProvedSealedValue[] {
  if (new Set(disclosures.map(({ reference }) => reference)).size < disclosures.length)
    throw new MusigError('CHECK_FAILED', 'the file discloses a sealed value twice')
  return disclosures.map(({ reference, envelope: hex }) => {
    const place = placeOf(reference, rows)
    if (!place) throw new MusigError('CHECK_FAILED', `no sealed field of a proved row has “${shorten(reference, 130)}”`)
    const envelope = fromHex(hex)
    if (!isEnvelopeOf(reference, envelope, sha256Id(envelope)))
      throw new MusigError('CHECK_FAILED', `the disclosed content is not what was sealed as ${reference}`)
    return { reference, ...place, ...contentOf(reference, envelope) }
  })
}

/**
 * Finds the row that has a reference in a sealed field. Any other field can have a text that only looks
 * like a reference, with an owner who has never sealed it.
 */
export function placeOf(reference: string, rows: readonly Row[]): { key: string; fields: string[] } | undefined {
  for (const { key, value } of rows) {
    const record = Object(Object(value)[RECORD_FIELD])
    if (record.key !== key || !Object.hasOwn(Object(record.sharing), reference)) continue
    const fields = Object.entries(Object(value)).flatMap(([name, part]) =>
      [part].flat().includes(reference) ? [name] : [],
    )
    if (fields.length > 0) return { key, fields }
  }
  return undefined
}

/** An owner can seal any bytes, and that too must be provable. */
function contentOf(reference: string, envelope: Uint8Array): Pick<ProvedSealedValue, 'value' | 'file'> {
  try {
    const { file, content } = splitEnvelope(reference, envelope)
    const parsed = valueIfJson(content)
    if (typeof Object(file).name === 'string') return { ...parsed, file: { ...harmlessLabel(file), content } }
    return 'value' in parsed ? parsed : { file: { ...harmlessLabel({ name: 'value.json' }), content } }
  } catch {
    return { file: { ...harmlessLabel({ name: 'malformed-envelope' }), content: envelope } }
  }
}

/** `open` ignores a file's name, so an owner could otherwise have a price proved as a PDF that shows another. */
function valueIfJson(content: Uint8Array): { value?: Json } {
  try {
    return { value: parseJson(fromUtf8(content) ?? '') as Json }
  } catch {
    return {}
  }
}
