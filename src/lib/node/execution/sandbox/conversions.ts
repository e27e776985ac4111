/**
 * The encodings and the hash that the host computes for the sandbox's globals. Input is validated
 * here, because Node's treatment of invalid input and its messages differ between versions. An
 * application can put these messages into receipts, so they must never change.
 */
import { isUtf8 } from 'node:buffer'
import { createHash } from 'node:crypto'
import type { Value } from './engine-heap.js'
import { REQUEST } from './prelude.js'

/** The bits of the options that the prelude passes. */
const UTF8 = { isFatal: 1, keepsByteOrderMark: 2 }
const BASE64 = { isForUrls: 1, omitsPadding: 2 }

export function convert(request: Value, input: Value, options: number): Value | Error {
  if (typeof input === 'string') {
    if (request === REQUEST.toUtf8) return Buffer.from(input)
    if (request === REQUEST.fromHex) return fromHex(input)
    if (request === REQUEST.fromBase64) return fromBase64(input, options)
  } else if (Buffer.isBuffer(input)) {
    if (request === REQUEST.fromUtf8) return fromUtf8(input, options)
    if (request === REQUEST.toHex) return input.toString('hex')
    if (request === REQUEST.toBase64) return toBase64(input, options)
    if (request === REQUEST.sha256) return createHash('sha256').update(input).digest()
  }
  return new TypeError('expected bytes, such as a Uint8Array')
}

function fromUtf8(bytes: Buffer, options: number): string | Error {
  if (options & UTF8.isFatal && !isUtf8(bytes)) return new TypeError('the bytes are not valid UTF-8')
  const text = bytes.toString()
  return text.startsWith('\ufeff') && !(options & UTF8.keepsByteOrderMark) ? text.slice(1) : text
}

function fromHex(text: string): Buffer | Error {
  const isValid = text.length % 2 === 0 && !/[^0-9a-fA-F]/.test(text)
  return isValid ? Buffer.from(text, 'hex') : new TypeError('the text is not valid hex')
}

function toBase64(bytes: Buffer, options: number): string {
  const digits = Math.ceil((4 * bytes.length) / 3)
  const text = bytes.toString(options & BASE64.isForUrls ? 'base64url' : 'base64').slice(0, digits)
  return options & BASE64.omitsPadding ? text : text.padEnd(4 * Math.ceil(digits / 4), '=')
}

function fromBase64(text: string, options: number): Buffer | Error {
  const padded = text.replace(/[\t\n\f\r ]+/g, '')
  const digits = padded.length % 4 === 0 ? padded.replace(/==?$/, '') : padded
  const foreign = options & BASE64.isForUrls ? /[^A-Za-z0-9_-]/ : /[^A-Za-z0-9+/]/
  const isValid = digits.length % 4 !== 1 && !foreign.test(digits)
  return isValid ? Buffer.from(digits, 'base64') : new TypeError('the text is not valid base64')
}
