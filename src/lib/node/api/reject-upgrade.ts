/** Answers a WebSocket handshake with an error, in the same form as for other requests. */
import { STATUS_CODES } from 'node:http'
import type { Duplex } from 'node:stream'
import type { Caller } from '../../system/caller.js'
import { errorResponse } from './error-response.js'
import { HttpError } from './request-validation.js'

/** How long a rejected caller has to read the response, in milliseconds. */
const LINGER_MS = 500

export function rejectUpgrade(
  socket: Duplex,
  error: unknown,
  caller: Caller,
  common: Readonly<Record<string, string>>,
): void {
  const { status, document } = errorResponse(error, caller)
  const body = `${JSON.stringify(document)}\n`
  const headers = headerLines({
    ...common,
    ...(error instanceof HttpError && error.headers),
    connection: 'close',
    'content-type': 'application/json; charset=utf-8',
    'content-length': String(Buffer.byteLength(body)),
  })
  socket.end([`HTTP/1.1 ${status} ${STATUS_CODES[status]}`, ...headers, '', body].join('\r\n'))
  setTimeout(() => socket.destroy(), LINGER_MS).unref()
}

export function headerLines(headers: Readonly<Record<string, string>>): string[] {
  return Object.entries(headers).map(([name, value]) => `${name}: ${value}`)
}
