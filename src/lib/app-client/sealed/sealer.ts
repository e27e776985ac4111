/**
 * Seals and opens values, in a page, a server or a test. A reference has the digest of the value's
 * *envelope*: the line `musig-sealed-1 OWNER SALT FILE`, and the content. `FILE` is `null` for JSON.
 */
import { isSealed, type Owner, ownerOf, type Sealed, type SealedFile } from '../../app/sealed/references.js'
import { concat, concatAll, equalBytes, fromUtf8, toHex, utf8 } from '../../base/bytes.js'
import { getOrAdd, inChunks } from '../../base/collections.js'
import { MusigError } from '../../base/errors.js'
import { randomBytes } from '../../base/random-bytes.js'
import { Refusal, WrongForm } from './refusals.js'

/**
 * Seals and opens values of up to 16 MiB. Calls of `open` and `openFile` that begin together share one
 * request. They throw `NOT_FOUND` if the value is erased or not shared with the caller, `UNREACHABLE`
 * if no holder delivers it, and `CHECK_FAILED` if it is false or has the wrong form.
 */
export interface Sealer {
  /** Stores JSON durably at the caller's company, and returns the reference for an operation. */
  seal<Value>(value: Value): Promise<Sealed<Value>>
  sealFile(file: File): Promise<SealedFile>
  /** No operation has seen the value, so its owner can have sealed anything. `parse` must check it. */
  open<Value>(sealed: Sealed<Value>, parse: (value: unknown) => Value): Promise<Value>
  /** The file's name is safe in a path. A type that could run scripts becomes `application/octet-stream`. */
  openFile(sealed: SealedFile): Promise<File>
}

/** An envelope in transit, of which only a small part need be in memory. */
export interface Envelope {
  bytes: number
  chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>
}

export type Delivery = [sealed: Sealed, result: Envelope | MusigError]

export interface SealedTransport {
  put(sealed: Sealed, envelope: Uint8Array): Promise<void>
  /** Delivers distinct values in any order. The caller reads each envelope before it asks for the next. */
  get(values: readonly Sealed[]): AsyncIterable<Delivery>
}

/** It is the same everywhere, because a partner must be able to copy whatever a server accepts. */
const MAX_CONTENT_BYTES = 16 * 2 ** 20
export const MAX_ENVELOPE_BYTES = MAX_CONTENT_BYTES + 4096
export const MAX_VALUES_PER_REQUEST = 200
const MAX_NAME_LENGTH = 255
const SALT_BYTES = 32
const NEWLINE = 10

/** An object URL has the page's origin, so HTML or SVG in it could sign with the reader's key. */
const HARMLESS_TYPE = /^(image\/(png|jpeg|gif|webp|avif)|application\/pdf|text\/plain)$/
/** A web server or a desktop decides by the name whether to run a file. */
const HARMLESS_NAME = /\.(png|jpe?g|gif|webp|avif|heic|tiff?|pdf|txt|csv|json|docx|xlsx|pptx|od[tsp]|zip|mp[34]|bin)$/i

export function sealerOf(owner: Owner, transport: SealedTransport): Sealer {
  const request = groupRequests(transport)

  async function put<Value>(file: { name: string; type: string } | null, content: Uint8Array): Promise<Sealed<Value>> {
    checkSize(content.length)
    const line = utf8(`${toHex(randomBytes(SALT_BYTES))} ${JSON.stringify(file)}\n`)
    const envelope = concat(envelopeStart(owner), line, content)
    const sealed = `${owner}#${await digestOf(envelope)}` as Sealed<Value>
    await transport.put(sealed, envelope)
    return sealed
  }

  async function get<Result>(sealed: Sealed, decode: (file: unknown, content: Uint8Array) => Result): Promise<Result> {
    if (!isSealed(sealed)) throw new MusigError('BAD_INPUT', 'only the reference from a sealed field can be opened')
    const envelope = await request(sealed)
    if (!isEnvelopeOf(sealed, envelope, await digestOf(envelope)))
      throw new MusigError('CHECK_FAILED', `the server has sent something other than ${sealed}`)
    try {
      const fileAt = envelopeStart(ownerOf(sealed)).length + 2 * SALT_BYTES
      const contentAt = envelope.indexOf(NEWLINE) + 1
      return await decode(jsonIn(envelope.subarray(fileAt, contentAt)), envelope.subarray(contentAt))
    } catch {
      throw new WrongForm(ownerOf(sealed))
    }
  }

  return {
    seal: async (value) => put(null, utf8(JSON.stringify(value, refuseLoss))),
    async sealFile(file) {
      const { name = 'file', type, size } = file
      checkSize(size)
      if (name.length > MAX_NAME_LENGTH || type.length > MAX_NAME_LENGTH)
        throw new MusigError('BAD_INPUT', `a file’s name and type can each have ${MAX_NAME_LENGTH} characters`)
      return put({ name, type }, new Uint8Array(await file.arrayBuffer()))
    },
    async open(sealed, parse) {
      if (typeof parse !== 'function') throw new MusigError('BAD_INPUT', 'open needs a function that checks the value')
      return get(sealed, (_file, content) => parse(jsonIn(content)))
    },
    openFile: (sealed) => get(sealed, harmlessFile),
  }
}

/** The digest covers the owner, so nobody can repeat another's digest and later supply that content. */
export function isEnvelopeOf(sealed: Sealed, firstBytes: Uint8Array, digest: string): boolean {
  const start = envelopeStart(ownerOf(sealed))
  return sealed.endsWith(`#${digest}`) && equalBytes(firstBytes.subarray(0, start.length), start)
}

export async function bytesOf(chunks: Envelope['chunks']): Promise<Uint8Array> {
  const all: Uint8Array[] = []
  for await (const chunk of chunks) all.push(chunk)
  return concatAll(all)
}

export async function digestOf(bytes: Uint8Array): Promise<string> {
  return toHex(new Uint8Array(await crypto.subtle.digest('SHA-256', bytes as Uint8Array<ArrayBuffer>)))
}

type Waiting = { resolve(envelope: Uint8Array): void; reject(error: unknown): void }

/** A call never joins a request that has been sent, whose decision could be older than the call. */
function groupRequests(transport: SealedTransport): (sealed: Sealed) => Promise<Uint8Array> {
  let gathered = new Map<Sealed, Waiting[]>()

  async function send(calls: Map<Sealed, Waiting[]>): Promise<void> {
    try {
      for await (const [sealed, result] of transport.get([...calls.keys()])) {
        const outcome = result instanceof MusigError ? result : await bytesOf(result.chunks)
        for (const call of calls.get(sealed) ?? [])
          outcome instanceof MusigError ? call.reject(outcome) : call.resolve(outcome)
        calls.delete(sealed)
      }
      if (calls.size > 0) throw new Refusal('missing')
    } catch (error) {
      for (const call of [...calls.values()].flat()) call.reject(error)
    }
  }

  async function sendGathered(): Promise<void> {
    const all = [...gathered]
    gathered = new Map()
    for (const some of inChunks(all, MAX_VALUES_PER_REQUEST)) await send(new Map(some))
  }

  return (sealed) =>
    new Promise((resolve, reject) => {
      if (gathered.size === 0) queueMicrotask(sendGathered)
      getOrAdd(gathered, sealed, () => []).push({ resolve, reject })
    })
}

function envelopeStart(owner: Owner): Uint8Array {
  return utf8(`musig-sealed-1 ${owner} `)
}

function checkSize(bytes: number): void {
  if (bytes > MAX_CONTENT_BYTES)
    throw new MusigError('BAD_INPUT', `the value has ${bytes} bytes, but a sealed one can have at most 16 MiB`)
}

function jsonIn(bytes: Uint8Array): unknown {
  return JSON.parse(fromUtf8(bytes) ?? '')
}

function harmlessFile(file: unknown, content: Uint8Array): File {
  const { name, type } = file as { name: string; type: string }
  const plainName = name.slice(-MAX_NAME_LENGTH).replace(/[/\\:<>"|?*\p{Cc}\p{Bidi_Control}]|^[.-]/gu, '_')
  return new File(
    [content as Uint8Array<ArrayBuffer>],
    HARMLESS_NAME.test(plainName) ? plainName : `${plainName}.bin`,
    {
      type: HARMLESS_TYPE.test(type) ? type : 'application/octet-stream',
    },
  )
}

/** A `File`, a `Map` or `NaN` would silently be sealed as `{}` or `null`. */
function refuseLoss(key: string, value: unknown): unknown {
  const kind = Object.prototype.toString.call(value).slice(8, -1)
  const isJson = ['Object', 'Array', 'String', 'Boolean', 'Null'].includes(kind) || Number.isFinite(value)
  if (isJson || (value === undefined && key !== '')) return value
  throw new MusigError('BAD_INPUT', `seal takes plain JSON, and not this ${kind}; for a file, call sealFile`)
}
