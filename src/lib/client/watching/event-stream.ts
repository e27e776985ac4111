/** Reads the Server-Sent Events of a watch, and reports them like the messages of a WebSocket. */
import { reasonOf } from '../../base/errors.js'
import { parseJson } from '../../base/json-depth.js'
import { readLines } from '../../base/text-decoding.js'
import { platform } from '../platform/node.js'
import type { SocketEvents, SocketTarget } from '../platform/platform.js'

/** Returns the function that ends the stream. */
export function openEventStream(target: SocketTarget, events: SocketEvents): () => void {
  const ending = new AbortController()
  read(target, events, ending.signal).catch((error: unknown) => events.closed(reasonOf(error)))
  return () => ending.abort()
}

async function read(target: SocketTarget, events: SocketEvents, signal: AbortSignal): Promise<void> {
  const { status, headers, body } = await platform.openResponse(target, signal)
  if (status !== 200) return events.rejected(status, body, headers)
  if (!String(headers['content-type']).startsWith('text/event-stream'))
    return events.closed('the response is no event stream')
  events.opened(headers)
  let isEnd = false
  // A node sends the data of each event in one line.
  for await (const lines of readLines(untilLost(body), 'the event stream', target.maxMessageBytes))
    for (const { text } of lines) {
      if (text.startsWith('event:')) isEnd = text.slice('event:'.length).trim() === 'end'
      if (!text.startsWith('data:')) continue
      const data = text.slice('data:'.length).trim()
      if (isEnd) return events.closed(String(parseJson(data).message))
      events.received(data)
    }
}

/** Throws at the end, so that the node is not blamed for a last line that was cut off. */
async function* untilLost(body: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  yield* body
  throw new Error('the connection was closed')
}
