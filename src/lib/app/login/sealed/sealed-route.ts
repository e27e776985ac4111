/** Answers the requests of pages and partners for sealed values (protocol/sealed-values.md). */

import { concatAll, fromHex, fromUtf8 } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { sha256Id } from '../../../base/hash.js'
import { platform } from '../../../client/platform/node.js'
import { reuseResult } from '../../../system/reuse-result.js'
import { BodyReader, PAGE_PATIENCE } from '../../client/sealed/body-reader.js'
import { isOutage, Refusal } from '../../client/sealed/refusals.js'
import { frameOf, SIGNATURE_HEADER, statementOf } from '../../client/sealed/requests.js'
import { bytesOf, type Delivery, MAX_ENVELOPE_BYTES, MAX_VALUES_PER_REQUEST } from '../../client/sealed/sealer.js'
import { type Account, issuerOf } from '../../machine/keys.js'
import { isCompany, isSealed, type Owner, type Sealed } from '../../machine/sealed/references.js'
import { UserAllowance } from '../user-allowance.js'
import type { Holder } from './holder.js'

/** The account of a page's session, and a text that differs between its logins. */
export type Session = { account: Account; login: string }

/** What a request's signature covers. `bytes` and `digest` are those of its body. */
type Claims = { caller: Owner; publicKey: string; timeMs: number; bytes: number; digest: string }

const HEADER_FORM =
  /^(([\w.-]{0,40}@[a-z0-9-]{1,16}) ([0-9a-f]{64}) (\d{1,15}) (\d{1,15}) ([0-9a-f]{64})) ([0-9a-f]{128})$/
const HEADERS = {
  'cache-control': 'no-store',
  'content-type': 'application/octet-stream',
  'x-content-type-options': 'nosniff',
  // nginx would otherwise write a large value to its own disk.
  'x-accel-buffering': 'no',
}
const MINUTE_MS = 60_000
const MAX_REQUEST_AGE_MS = 5 * MINUTE_MS
const MAX_LIST_BYTES = 128 * MAX_VALUES_PER_REQUEST
const MAX_OPEN_REQUESTS = { account: 32, partner: 256 }
/** A response whose caller has read nothing for this long is ended. */
const MAX_UNREAD_MS = 2 * MINUTE_MS

export class SealedRoute {
  readonly #pageRequests = new UserAllowance(600, MINUTE_MS, 'requests of one login')
  readonly #partnerRequests = new UserAllowance(12_000, MINUTE_MS, 'requests of one partner')
  readonly #recentKeys = new Map<string, () => Promise<unknown>>()
  readonly #openRequests = new Map<Owner, number>()

  constructor(private readonly holder: Holder) {
    for (const name of holder.parts.transports.keys()) {
      const readKey = () => holder.ready().then(() => holder.state.publicKeyOf(name))
      this.#recentKeys.set(name, reuseResult(1000, readKey))
    }
  }

  async respond(request: Request, session: Session | undefined): Promise<Response> {
    let leave = () => {}
    try {
      const claims = this.#claimsOf(request)
      await (isCompany(claims.caller) ? this.#admitPartner(claims) : this.#admitPage(claims, session))
      leave = this.#enter(claims.caller)
      if (request.method === 'PUT') {
        await this.#accept(request, claims).finally(leave)
        return new Response(null, { status: 204, headers: HEADERS })
      }
      const values = await listIn(request, claims)
      const deliveries = await this.holder.open(values, { name: claims.caller, publicKey: claims.publicKey })
      return new Response(streamOf(framed(values, deliveries), leave), { headers: HEADERS })
    } catch (error) {
      leave()
      const refusal = refusalFor(error)
      if (!refusal) throw error
      return new Response(refusal.message, { status: refusal.status, headers: { 'cache-control': 'no-store' } })
    }
  }

  /** Checks that `publicKey` has signed the request, but not whose key that is. */
  #claimsOf({ headers, method }: Request): Claims {
    const [, text, caller, publicKey = '', time, bytes, digest = '', signature = ''] =
      HEADER_FORM.exec(headers.get(SIGNATURE_HEADER) ?? '') ?? []
    if (text === undefined) throw new Refusal('malformed')
    if (Number(bytes) > (method === 'PUT' ? MAX_ENVELOPE_BYTES : MAX_LIST_BYTES)) throw new Refusal('tooLarge')
    if (!platform.ed25519.verify(fromHex(publicKey), statementOf(this.holder.parts, method, text), fromHex(signature)))
      throw new Refusal(isCompany(text) ? 'noPartner' : 'signedOut')
    return { caller: caller as Owner, publicKey, timeMs: Number(time), bytes: Number(bytes), digest }
  }

  /** A page's request needs its session too, so its clock may be wrong. */
  async #admitPage({ caller, publicKey }: Claims, session: Session | undefined): Promise<void> {
    if (session?.account !== caller) throw new Refusal('signedOut')
    this.#pageRequests.use(session.login)
    await this.holder.admit(caller, publicKey)
  }

  async #admitPartner({ caller, publicKey, timeMs }: Claims): Promise<void> {
    if (Math.abs(Date.now() - timeMs) > MAX_REQUEST_AGE_MS) throw new Refusal('noPartner')
    // Anyone can claim to be a partner, which must not cost a read each time. Opening checks the key again.
    if ((await this.#recentKeys.get(issuerOf(caller))?.()) !== publicKey) throw new Refusal('noPartner')
    this.#partnerRequests.use(caller)
  }

  async #accept(request: Request, { caller, bytes, digest }: Claims): Promise<void> {
    if (isCompany(caller)) throw new Refusal('malformed')
    await this.holder.put(`${caller}#${digest}` as Sealed, { bytes, chunks: bodyOf(request, bytes) })
  }

  /** Counts an open request, and returns the function that ends it. Calling that again does nothing. */
  #enter(caller: Owner): () => void {
    const count = () => this.#openRequests.get(caller) ?? 0
    if (count() >= MAX_OPEN_REQUESTS[isCompany(caller) ? 'partner' : 'account']) throw new Refusal('busy')
    this.#openRequests.set(caller, count() + 1)
    let hasLeft = false
    return () => {
      if (hasLeft) return
      hasLeft = true
      if (count() > 1) this.#openRequests.set(caller, count() - 1)
      else this.#openRequests.delete(caller)
    }
  }
}

function refusalFor(error: unknown): Refusal | undefined {
  if (error instanceof Refusal) return error
  // The upkeep logs the reason for an outage, at most once a minute.
  if (isOutage(error)) return new Refusal('unavailable')
  return error instanceof MusigError && error.code === 'BUSY' ? new Refusal('busy') : undefined
}

async function* bodyOf(request: Request, bytes: number): AsyncIterable<Uint8Array> {
  const reader = new BodyReader(request, PAGE_PATIENCE)
  try {
    yield* reader.take(bytes)
  } catch {
    throw new Refusal('malformed')
  }
}

async function listIn(request: Request, { bytes, digest }: Claims): Promise<Sealed[]> {
  const body = await bytesOf(bodyOf(request, bytes))
  const values = bytes === 0 ? [] : (fromUtf8(body) ?? '').split('\n')
  const isValid = values.length <= MAX_VALUES_PER_REQUEST && new Set(values).size === values.length
  if (sha256Id(body) === digest && isValid && values.every(isSealed)) return values
  throw new Refusal('malformed')
}

async function* framed(values: readonly Sealed[], deliveries: AsyncIterable<Delivery>): AsyncGenerator<Uint8Array> {
  const indexes = new Map(values.map((sealed, index) => [sealed, index]))
  for await (const [sealed, result] of deliveries) {
    const index = indexes.get(sealed) as number
    if (result instanceof MusigError) yield frameOf(index, (result as Refusal).status, 0)
    else {
      yield frameOf(index, 200, result.bytes)
      yield* result.chunks
    }
  }
}

/** Reads ahead only as far as the caller does, and joins the chunks that are ready at once into one write. */
function streamOf(chunks: AsyncGenerator<Uint8Array>, onEnd: () => void): ReadableStream<Uint8Array> {
  let next: Promise<IteratorResult<Uint8Array>> | undefined
  let timer: NodeJS.Timeout | undefined
  const end = () => {
    clearTimeout(timer)
    chunks.return(undefined).then(onEnd, onEnd)
  }
  async function send(stream: ReadableStreamDefaultController<Uint8Array>): Promise<void> {
    clearTimeout(timer)
    let result: IteratorResult<Uint8Array> | undefined = await (next ?? chunks.next())
    const later = new Promise<undefined>((resolve) => setImmediate(resolve, undefined))
    const ready: Uint8Array[] = []
    while (result && !result.done) {
      ready.push(result.value)
      next = chunks.next()
      result = await Promise.race([later, next])
    }
    if (ready.length > 0) stream.enqueue(concatAll(ready))
    if (result?.done) {
      stream.close()
      end()
    } else timer = setTimeout(abort, MAX_UNREAD_MS, stream, new Error('the caller has stopped reading')).unref()
  }
  function abort(stream: ReadableStreamDefaultController<Uint8Array>, error: unknown): void {
    stream.error(error)
    end()
  }
  return new ReadableStream({ pull: (stream) => send(stream).catch((error) => abort(stream, error)), cancel: end })
}
