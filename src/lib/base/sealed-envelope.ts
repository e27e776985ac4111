/**
 * The *envelope* of a sealed value: the line `musig-sealed-1 OWNER SALT FILE`, and the content. `FILE` is
 * `null` for JSON. The value's reference is `OWNER#DIGEST`, with the SHA-256 of the envelope.
 */
import { equalBytes, fromUtf8, utf8 } from './bytes.js'
import { parseExactly } from './json-depth.js'

export const SALT_BYTES = 32
export const MAX_NAME_LENGTH = 255
/** The most values in one proof, and the most bytes of their envelopes. In hex, they still fit a command's input. */
export const DISCLOSURE_LIMITS = { values: 200, bytes: 24 * 2 ** 20 }
const NEWLINE = 10

/** An object URL has the page's origin, so HTML or SVG in it could sign with the reader's key. */
const HARMLESS_TYPE = /^(image\/(png|jpeg|gif|webp|avif)|application\/pdf|text\/plain)$/
/** A web server or a desktop decides by the name whether to run a file. */
const HARMLESS_NAME = /\.(png|jpe?g|gif|webp|avif|heic|tiff?|pdf|txt|csv|json|docx|xlsx|pptx|od[tsp]|zip|mp[34]|bin)$/i

export type FileLabel = { name: string; type: string }

export function envelopeStart(owner: string): Uint8Array {
  return utf8(`musig-sealed-1 ${owner} `)
}

/** The digest covers the owner, so nobody can repeat another's digest and later supply that content. */
export function isEnvelopeOf(reference: string, firstBytes: Uint8Array, digest: string): boolean {
  const start = startOf(reference)
  return reference.endsWith(`#${digest}`) && equalBytes(firstBytes.subarray(0, start.length), start)
}

/** Returns the parsed `FILE` and the content. Throws if the owner has sealed a malformed line. */
export function splitEnvelope(reference: string, envelope: Uint8Array): { file: unknown; content: Uint8Array } {
  const fileAt = startOf(reference).length + 2 * SALT_BYTES
  const contentAt = envelope.indexOf(NEWLINE) + 1
  return { file: jsonIn(envelope.subarray(fileAt, contentAt)), content: envelope.subarray(contentAt) }
}

/** Returns a name that is safe in a path, and a type that runs no script. Throws if `file` has no name. */
export function harmlessLabel(file: unknown): FileLabel {
  const { name, type } = file as FileLabel
  const plainName = name.slice(-MAX_NAME_LENGTH).replace(/[/\\:<>"|?*\p{Cc}\p{Bidi_Control}]|^[.-]/gu, '_')
  return {
    name: HARMLESS_NAME.test(plainName) ? plainName : `${plainName}.bin`,
    type: typeof type === 'string' && HARMLESS_TYPE.test(type) ? type : 'application/octet-stream',
  }
}

export function jsonIn(bytes: Uint8Array): unknown {
  return parseExactly(fromUtf8(bytes) ?? '')
}

function startOf(reference: string): Uint8Array {
  return envelopeStart(reference.slice(0, reference.indexOf('#')))
}
