/** How a machine thread exchanges messages with the process of its module. */
import type { Readable } from 'node:stream'
import { Deserializer, Serializer } from 'node:v8'

/** The file descriptors in the module's process. */
export const MODULE_FD = { requests: 4, reports: 5, memory: 6 }
const LENGTH_BYTES = 6

/** Clones as `postMessage` does. With Node's own channel, byte arrays would share one buffer. */
export function encodeMessage(message: object): Buffer {
  const serializer = new Serializer()
  serializer.writeRawBytes(new Uint8Array(LENGTH_BYTES))
  serializer.writeHeader()
  serializer.writeValue(message)
  const frame = serializer.releaseBuffer()
  frame.writeUIntLE(frame.length, 0, LENGTH_BYTES)
  return frame
}

export function readMessages<Message>(stream: Readable, onMessage: (message: Message) => void): void {
  let [chunks, buffered, needed]: [Buffer[], number, number] = [[], 0, LENGTH_BYTES]
  stream.on('data', (chunk: Buffer) => {
    chunks.push(chunk)
    buffered += chunk.length
    if (buffered < needed) return
    let rest = buffered === chunk.length ? chunk : Buffer.concat(chunks)
    for (; ; rest = rest.subarray(needed)) {
      needed = rest.length < LENGTH_BYTES ? LENGTH_BYTES : rest.readUIntLE(0, LENGTH_BYTES)
      if (rest.length < needed) break
      const deserializer = new Deserializer(rest.subarray(LENGTH_BYTES, needed))
      deserializer.readHeader()
      onMessage(deserializer.readValue())
    }
    ;[chunks, buffered] = [rest.length > 0 ? [rest] : [], rest.length]
  })
}
