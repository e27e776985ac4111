/**
 * Reads a path of one key from several signers (protocol/reads.md, *Verified reads*). Equal replies
 * settle the read. Replies about a key that is being written rarely match, so the signers are then
 * asked for proofs, and a proved value counts as the reply of every signer that had no later one.
 */
import { MusigError } from '../../base/errors.js'
import { excerpt } from '../../base/normalize-user-input.js'
import type { KeyValue } from '../../protocol/contract/proofs.js'
import { keyedBuiltIn } from '../../protocol/machines/built-in-machines.js'
import type { Endpoint } from '../connections/endpoints.js'
import type { NodeConnections } from '../connections/node-connections.js'
import type { ResultVerifier } from '../verifying/result-verifier.js'
import { isBefore } from '../verifying/seen-heights.js'
import { answerOf } from './key-of-path.js'
import type { KeyRequester } from './key-requester.js'
import { readMajorityValue } from './majority-read.js'
import type { KeyReply } from './request-key.js'

/** What enough signers agree on. */
export interface AgreedKey {
  stored: KeyValue
  queries: string
  /** Whether `queries` holds only for this path, because the state machine's `keysOf` decides. */
  isPerPath: boolean
  /** The answer to the path at the times of these signers. Absent if the path has no value. */
  value?: unknown
  /** The age that each of these signers reported. */
  ages: ReadonlyMap<Endpoint, number | null>
  /** The number of executed batches that the first of these signers reported. */
  executed: number | undefined
}

/** A read of the path that reads `key`. `needed` of the `signers` must agree. */
export interface SignersRead {
  path: string
  key: string
  fresh: boolean
  /** Whether the value must include transactions that were seen only on other keys. */
  verifyAge?: boolean
  signers: readonly Endpoint[]
  needed: number
  timeoutMs: number
}

/** Throws the errors of `readMajorityValue`. */
export async function readKeyFromSigners(
  nodes: NodeConnections,
  verifier: ResultVerifier,
  requestKey: KeyRequester,
  { path, key, fresh, verifyAge = false, signers, needed, timeoutMs }: SignersRead,
): Promise<AgreedKey> {
  /** The first reply of each signer already includes everything that the read must include. */
  const firstReplies = new Map<Endpoint, KeyReply>()
  const latest = new Map<Endpoint, KeyReply>()
  const proved: KeyValue[] = []
  const asPath = path === key && !keyedBuiltIn(verifier.manifest.machine)
  const readFrom = async (
    endpoint: Endpoint,
    leftMs: number,
  ): Promise<Pick<AgreedKey, 'stored' | 'queries' | 'value'>> => {
    const first = firstReplies.get(endpoint)
    const prove = first !== undefined && firstReplies.size >= needed
    const request = { key, fresh, prove, isMatched: verifyAge, asPath, timeoutMs: leftMs }
    const reply = await requestKey(endpoint, request)
    if (!first) firstReplies.set(endpoint, reply)
    latest.set(endpoint, reply)
    if (reply.isProved) proved.push(reply.stored)
    // The signer's meaning of the path holds only in its own epoch.
    const isUsable = (one: KeyValue) => one.epoch === reply.stored.epoch && !isBefore(one, (first ?? reply).stored)
    const stored = proved.find(isUsable) ?? reply.stored
    const { queries, timeMs } = reply
    try {
      return { stored, queries, value: answerOf(queries, path, stored.text, timeMs) }
    } catch (cause) {
      if (cause instanceof MusigError) throw cause
      // Nobody has vouched for this text yet. If the read fails, its caller may get this error.
      throw new MusigError('BAD_ENCODING', `${endpoint.name} sent a malformed value of “${excerpt(key)}”`, { cause })
    }
  }
  let ages: AgreedKey['ages'] = new Map()
  const onAgreed = (agreeing: readonly Endpoint[]) => {
    ages = new Map(agreeing.map((endpoint) => [endpoint, firstReplies.get(endpoint)?.ageMs ?? null]))
  }
  const agreed = await readMajorityValue(signers, readFrom, timeoutMs, { needed, pause: nodes.pause, onAgreed })
  const { epoch, height, text } = agreed.stored
  for (const [endpoint, { stored }] of firstReplies)
    if (stored.epoch === epoch && stored.height === height && stored.text !== text)
      nodes.culprits.report(endpoint, `${needed} signers have another value of “${excerpt(key)}” at height ${height}`)
  // If a proof stood in for the honest signer's reply, that signer's token lacks the value (CLIENT-13).
  if ([...latest].some(([endpoint, { stored }]) => ages.has(endpoint) && isBefore(stored, agreed.stored)))
    nodes.session.recordUncovered()
  const [agreeing] = ages.keys()
  const executed = agreeing && firstReplies.get(agreeing)?.executed
  // These are counted apart from the values, or signers too old to report them would match no others.
  const opinions = [...latest.values()].map((reply) => (reply.stored.epoch === epoch ? reply.isDefaultPath : undefined))
  const isPerPath = agreed.queries === 'own' && opinions.some((opinion) => opinion !== undefined)
  const isDefault = isPerPath && opinions.filter(Boolean).length >= needed
  const meaning = isDefault && { queries: 'default', value: answerOf('default', path, text) }
  return { ...agreed, ...meaning, isPerPath, ages, executed }
}
