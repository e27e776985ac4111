/** Serves the stored values of keys, with a proof on request (api.md, *Proofs of values*). */

import { performance } from 'node:perf_hooks'
import { MusigError } from '../../../base/errors.js'
import { excerpt } from '../../../base/normalize-user-input.js'
import { API_LIMITS } from '../../../protocol/contract/api-constants.js'
import type { KeyValue } from '../../../protocol/contract/proofs.js'
import { MAX_KEYS_PER_READ, type ValuesResponse } from '../../../protocol/contract/proofs.js'
import { keyedBuiltIn } from '../../../protocol/machines/built-in-machines.js'
import { explainHidden } from '../../../protocol/machines/hidden-values.js'
import { isDependencyKey, isStorableKey } from '../../../protocol/machines/stored-values.js'
import { LIMITS } from '../../../protocol/model/protocol-limits.js'
import type { Lease } from '../../../system/byte-budget.js'
import { controllerFor } from '../../../system/caller.js'
import { awaitTurn } from '../../../system/shared-turns.js'
import { haltError } from '../../execution/halt.js'
import { awaitConsistency, type RequestContext, type ServedNode } from '../route-handlers.js'
import { unlessSlow } from '../unless-slow.js'
import { findHidden } from '../users/hidden-values.js'
import { wantsProof } from '../writes/add-proofs.js'
import { awaitConsistentKeys, readSettledKeys, SLOW_KEY_MS } from './partial-reads.js'
import { MIN_QUERY_MS } from './read-consistency.js'

/** Counts the values that a request holds until its response is encoded. */
export class HeldValues {
  #bytes = 0

  constructor(private readonly lease: Lease) {}

  /** Throws `BAD_INPUT` or `BUSY` if the request cannot hold a further value. */
  readonly add = (bytes: number): void => {
    if (this.#bytes + bytes > API_LIMITS.valuesBytes)
      throw new MusigError(
        'BAD_INPUT',
        `the values of these keys have more than ${API_LIMITS.valuesBytes} bytes; ask for fewer keys at a time`,
      )
    this.lease.take(bytes)
    this.#bytes += bytes
  }

  release(): void {
    this.lease.giveBack(this.#bytes)
    this.#bytes = 0
  }
}

/** Returns the values of the keys in the parameters `key`. */
export function readValues(context: RequestContext): Promise<ValuesResponse> {
  const held = new HeldValues(context.lease)
  return readAndProve(context, held).finally(() => held.release())
}

async function readAndProve(context: RequestContext, held: HeldValues): Promise<ValuesResponse> {
  const { node, url } = context
  const keys = keysIn(url)
  const { runtime } = node.state.executor
  const version = runtime.name
  const read = await (url.searchParams.has('partial') ? readSome : readAll)(context, keys, held)
  if (context.user) {
    const stored = read.values.flatMap(({ key, text }) => (text === null ? [] : [key]))
    const hidden = await findHidden(runtime, version, stored, context.caller().signal)
    // With this code, and no other, a client goes on to ask for the query.
    if (hidden) throw new MusigError('UNSUPPORTED', explainHidden(hidden))
  }
  if (!wantsProof(url) || read.values.length === 0) return read
  const subjects = read.values.map(({ epoch, key, height }) => ({ type: 'value' as const, epoch, key, height }))
  // A revoked value must not enter a certificate, from which the user's other reads get proofs.
  if (context.user) await context.user.grants.require(keys, API_LIMITS.readMs)
  const certify = () =>
    node.state.results.certify(
      subjects,
      url.searchParams.has('linkProof') ? 'link' : 'bls',
      context.user && `user:${context.user.publicKey}`,
    )
  const certificate = await (context.user
    ? context.proofs.run(context.caller().signal, certify, subjects.length)
    : certify())
  if (typeof certificate === 'string') return { ...read, proof: null, unproved: certificate }
  return { ...read, proof: certificate.prove(subjects) }
}

async function readAll(context: RequestContext, keys: readonly string[], held: HeldValues): Promise<ValuesResponse> {
  const { node, url, reads } = context
  const { ageMs, deadline } = await awaitConsistency(context, keys)
  // A read of several values may take long, so many of them must not run in one turn.
  if (keys.length > 1) await awaitTurn(context.caller().signal)
  const started = await readStartedState(node, keys, deadline, held)
  const queries = queriesOf(node)
  const [path] = url.searchParams.has('asPath') ? keys : []
  const isDefaultPath = path ? await reads.isDefaultPath(path, deadline, context.caller()) : undefined
  return { ...started, queries, ...(isDefaultPath !== undefined && { isDefaultPath }), timeMs: reads.timeMs(), ageMs }
}

/** Like `readAll`, but each step leaves out the keys that are slow. */
async function readSome(
  context: RequestContext,
  requested: readonly string[],
  held: HeldValues,
): Promise<ValuesResponse> {
  const { node, url, reads } = context
  const { keys, ageMs, deadline } = await awaitConsistentKeys(context, requested)
  await awaitTurn(context.caller().signal)
  const started = await readSettledKeys(node, keys, held.add)
  const read = { ...started, queries: queriesOf(node), timeMs: reads.timeMs(), ageMs }
  if (read.queries !== 'own' || !url.searchParams.has('asPath')) return read
  // The request's own controller must outlast these calls, because a user's proof still needs it.
  const { signal } = context.caller()
  signal.throwIfAborted()
  const caller = controllerFor(signal.caller)
  signal.addEventListener('abort', () => caller.abort(signal.reason))
  const paths = read.values.map(({ key }) => key)
  const meanings = await unlessSlow(paths, (path) => reads.isDefaultPath(path, deadline, caller), {
    sinceFirstMs: SLOW_KEY_MS,
  })
  // Calls that outlived their response would let one client fill the workers' queue.
  if (meanings.size < paths.length) caller.abort(new MusigError('TIMED_OUT', 'the path was left out of the response'))
  const values = read.values.filter(({ key }) => meanings.has(key))
  return { ...read, values, areDefaultPaths: values.map(({ key }) => meanings.get(key) ?? null) }
}

/** While an upgrade or a repair is pending, a client must leave queries to the node. */
function queriesOf({ state: { executor, manifest } }: ServedNode): string {
  const { name = manifest.machine, pendingSteps, hasDefaultQueries } = executor.runtime
  if (pendingSteps) return 'own'
  return keyedBuiltIn(name) ? name : hasDefaultQueries ? 'default' : 'own'
}

/** Throws `BAD_INPUT` unless the URL names distinct valid keys, and not too many. */
export function keysIn(url: URL): string[] {
  const keys = url.searchParams.getAll('key')
  if (keys.length === 0 || keys.length > MAX_KEYS_PER_READ)
    throw new MusigError(
      'BAD_INPUT',
      `the request has ${keys.length} keys; give 1 to ${MAX_KEYS_PER_READ}, as in ?key=acct:alice&key=acct:bob`,
    )
  for (const [i, key] of keys.entries()) {
    const quoted = `“${excerpt(key)}”`
    if (!isStorableKey(key))
      throw new MusigError('BAD_INPUT', `${quoted} is not a key of 1 to ${LIMITS.keyBytes} bytes in NFC`)
    if (!isDependencyKey(key) && wantsProof(url))
      throw new MusigError('BAD_INPUT', `${quoted} starts with a byte order mark, so read it without a proof`)
    if (keys.indexOf(key) < i) throw new MusigError('BAD_INPUT', `the request has the key ${quoted} twice`)
  }
  return keys
}

/** Reads a state that includes all started batches, once their tasks on these keys have run. */
export async function readStartedState(
  { state: { executor, results } }: ServedNode,
  keys: readonly string[],
  deadline: number,
  held: HeldValues,
): Promise<{ values: KeyValue[]; executed: number }> {
  const { queue } = executor
  const { startedBatches } = queue
  const executed = () => Math.max(startedBatches, executor.executedBatches)
  // The queue calls this function, and must not get its errors.
  const read = () => {
    try {
      const values = results.values.read(keys, executed(), held.add)
      if (!values) held.release()
      return values && { values, executed: executed() }
    } catch (error) {
      if (error instanceof MusigError) return error
      throw error
    }
  }
  const isKeyed = () => executor.machine.values !== undefined || Boolean(executor.runtime.pendingSteps)
  let found: ReturnType<typeof read>
  await queue.until(
    () => {
      found ??= read()
      return found !== undefined || queue.isHalted || !isKeyed()
    },
    Math.max(MIN_QUERY_MS, deadline - performance.now()),
  )
  if (found instanceof MusigError) throw found
  if (found) return found
  if (!isKeyed())
    throw new MusigError('UNSUPPORTED', 'only a keyed state machine has values by key; use /api/query instead')
  if (queue.isHalted) throw haltError('MACHINE_FAILED', 'cannot read these keys', queue.halt)
  throw new MusigError('TIMED_OUT', 'the state machine is still executing transactions on these keys; try again later')
}
