/** Seals, opens and discloses values, in a page, a server or a test. */

import { concat, concatAll, toHex, utf8 } from '../../../base/bytes.js'
import { getOrAdd, inChunks } from '../../../base/collections.js'
import { MusigError } from '../../../base/errors.js'
import { randomBytes } from '../../../base/random-bytes.js'
import {
  DISCLOSURE_LIMITS,
  envelopeStart,
  harmlessLabel,
  isEnvelopeOf,
  jsonIn,
  MAX_NAME_LENGTH,
  SALT_BYTES,
  splitEnvelope,
} from '../../../base/sealed-envelope.js'
import { type Disclosure, placeOf } from '../../../protocol/results/disclosed-values.js'
import type { ProofFile } from '../../../protocol/results/proof-file.js'
import { isSealed, type Owner, ownerOf, type Sealed, type SealedFile } from '../../machine/sealed/references.js'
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

/** Shows sealed values to someone who cannot open them. */
export interface Discloser {
  /**
   * Opens these values, and adds them to the proof of the row that has them. Anyone who gets the result can
   * read them, and no erasure reaches that copy. Absent fields are skipped. It throws like `open`.
   *
   * @example
   * const proof = await app.disclose(await app.prove('booking', key), [booking.contact])
   */
  disclose(proof: ProofFile, values: readonly (Sealed | undefined)[]): Promise<ProofFile>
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

export function sealerOf(owner: Owner, transport: SealedTransport): Sealer & Discloser {
  const request = groupRequests(transport)

  async function put<Value>(file: { name: string; type: string } | null, content: Uint8Array): Promise<Sealed<Value>> {
    checkSize(content.length)
    const line = utf8(`${toHex(randomBytes(SALT_BYTES))} ${JSON.stringify(file)}\n`)
    const envelope = concat(envelopeStart(owner), line, content)
    const sealed = `${owner}#${await digestOf(envelope)}` as Sealed<Value>
    await transport.put(sealed, envelope)
    return sealed
  }

  async function envelopeOf(sealed: Sealed): Promise<Uint8Array> {
    if (!isSealed(sealed)) throw new MusigError('BAD_INPUT', 'only the reference from a sealed field can be opened')
    const envelope = await request(sealed)
    if (!isEnvelopeOf(sealed, envelope, await digestOf(envelope)))
      throw new MusigError('CHECK_FAILED', `the server has sent something other than ${sealed}`)
    return envelope
  }

  async function get<Result>(sealed: Sealed, decode: (file: unknown, content: Uint8Array) => Result): Promise<Result> {
    const envelope = await envelopeOf(sealed)
    try {
      const { file, content } = splitEnvelope(sealed, envelope)
      return await decode(file, content)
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
    disclose: (proof, values) => withDisclosures(proof, values, envelopeOf),
  }
}

async function withDisclosures(
  proof: ProofFile,
  values: readonly (Sealed | undefined)[],
  envelopeOf: (sealed: Sealed) => Promise<Uint8Array>,
): Promise<ProofFile> {
  if (proof.type !== 'values' || !Array.isArray(values))
    throw new MusigError('BAD_INPUT', 'disclose needs the proof of a row, from prove, and a list of its references')
  const rows = proof.values.map(({ key, text }) => ({ key, value: JSON.parse(text ?? 'null') }))
  const earlier = proof.sealed ?? []
  const isNew = (sealed: Sealed | undefined): sealed is Sealed =>
    sealed !== undefined && !earlier.some(({ reference }) => reference === sealed)
  const references = [...new Set(values)].filter(isNew)
  for (const reference of references)
    if (!placeOf(reference, rows))
      throw new MusigError(
        'BAD_INPUT',
        `no sealed field of the proved row has ${reference}; prove the row itself and not an index entry, and read it again if it has changed`,
      )
  const disclose = async (reference: Sealed): Promise<Disclosure> => ({
    reference,
    envelope: toHex(await envelopeOf(reference)),
  })
  const sealed = [...earlier, ...(await Promise.all(references.map(disclose)))]
  const bytes = sealed.reduce((sum, { envelope }) => sum + envelope.length / 2, 0)
  if (sealed.length > DISCLOSURE_LIMITS.values || bytes > DISCLOSURE_LIMITS.bytes)
    throw new MusigError(
      'BAD_INPUT',
      `these ${sealed.length} values have ${bytes} bytes, but a proof can disclose at most ${DISCLOSURE_LIMITS.values} values with ${DISCLOSURE_LIMITS.bytes / 2 ** 20} MiB; make several proofs`,
    )
  return sealed.length === 0 ? proof : { ...proof, sealed }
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

function checkSize(bytes: number): void {
  if (bytes > MAX_CONTENT_BYTES)
    throw new MusigError('BAD_INPUT', `the value has ${bytes} bytes, but a sealed one can have at most 16 MiB`)
}

function harmlessFile(file: unknown, content: Uint8Array): File {
  const { name, type } = harmlessLabel(file)
  return new File([content as Uint8Array<ArrayBuffer>], name, { type })
}

/** A `File`, a `Map` or `NaN` would silently be sealed as `{}` or `null`. */
function refuseLoss(key: string, value: unknown): unknown {
  const kind = Object.prototype.toString.call(value).slice(8, -1)
  const isJson = ['Object', 'Array', 'String', 'Boolean', 'Null'].includes(kind) || Number.isFinite(value)
  if (isJson || (value === undefined && key !== '')) return value
  throw new MusigError('BAD_INPUT', `seal takes plain JSON, and not this ${kind}; for a file, call sealFile`)
}
