/**
 * The head of a history: an epoch, with the digests of the order and of the state at its end
 * (protocol/histories.md, *The head*). A closing certificate binds neither digest, so without
 * a head, the retired keys of an epoch could give its batches another order.
 */
import type { Id } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { excerpt } from '../../../base/normalize-user-input.js'

export interface HistoryHead {
  epoch: number
  orderDigest: Id
  stateDigest: Id
  /** Only a *full head* has it. It covers the rest of a base, so that an audit can start there. */
  pastDigest?: Id | undefined
}

const HEAD_PATTERN = /^(\d{1,10}):([0-9a-f]{64}):([0-9a-f]{64})(?::([0-9a-f]{64}))?$/
/** A report may break a digest anywhere, with or without a hyphen, and a reply quotes each line. */
const PASTED_DIGEST = String.raw`[\s>]*:(?:[\s>\p{Pd}]*[0-9a-f]){64}`
/** A full head that is cut off must not pass for a short one. */
const PASTED_HEAD = new RegExp(String.raw`(?<![0-9a-z])\d{1,10}(?:${PASTED_DIGEST}){2,3}(?!:?[0-9a-z])`, 'gu')
/**
 * A short number before the epoch may be a label, or the start of an epoch that a line break has
 * cut. A number of six or more digits is taken for a date or a time.
 */
const SPLIT_EPOCH = new RegExp(String.raw`^\s*(\d{1,5})[\s>]+(\d{1,10})(?=${PASTED_DIGEST})`, 'u')
const MAX_PASTED_CHARACTERS = 65_536

export function formatHead({ epoch, orderDigest, stateDigest }: HistoryHead): string {
  return `${epoch}:${orderDigest}:${stateDigest}`
}

/** Returns null if the head lacks the digest of the past. */
export function formatFullHead(head: HistoryHead): string | null {
  return head.pastDigest === undefined ? null : `${formatHead(head)}:${head.pastDigest}`
}

/** Returns undefined if the value is not a head. */
export function parseHead(text: unknown): HistoryHead | undefined {
  const [, epoch, orderDigest, stateDigest, pastDigest] = (typeof text === 'string' && HEAD_PATTERN.exec(text)) || []
  if (!orderDigest || !stateDigest) return undefined
  return { epoch: Number(epoch), orderDigest, stateDigest, ...(pastDigest && { pastDigest }) }
}

/** Finds the head in a text that a person has copied, perhaps with its label. Throws `BAD_INPUT`. */
export function requireHead(typed: string): HistoryHead {
  const refuse = (why: string): never => {
    throw new MusigError('BAD_INPUT', `“${excerpt(String(typed))}” is not a head: ${why}`)
  }
  // A PDF file can have the ligature “ff”, and invisible characters at its line breaks.
  const text = String(typed)
    .normalize('NFKC')
    .replace(/\p{Cf}/gu, '')
    .toLowerCase()
  if (text.length > MAX_PASTED_CHARACTERS) refuse(`it has over ${MAX_PASTED_CHARACTERS} characters; copy only the head`)
  const [, before, after] = SPLIT_EPOCH.exec(text) ?? []
  if (before) refuse(`its epoch could be ${after} or ${before}${after}; remove the space or the first number`)
  const found = (text.match(PASTED_HEAD) ?? []).map((one) => one.replace(/[^0-9a-f:]/g, ''))
  const [longest = ''] = found.toSorted((a, b) => b.length - a.length)
  if (found.some((one) => !longest.startsWith(one))) refuse('it contains several different heads; give one of them')
  return parseHead(longest) ?? refuse(`${describeFlaw(text)}; copy it again from “musig cluster status” or your record`)
}

function describeFlaw(text: string): string {
  const digests = /\d:(\w*(?::\w*)+)/.exec(text.replace(/\s/g, ''))?.[1]?.split(':') ?? []
  const stray = /[^0-9a-f]/.exec(digests.join(''))?.[0]
  if (stray) return `a digest contains “${stray}”, which is no hex digit`
  const uneven = digests.find(({ length }) => length !== 64)
  return uneven === undefined
    ? 'it lacks the form EPOCH:ORDER:STATE'
    : `a digest has ${uneven.length} digits instead of 64`
}
