/**
 * Parses the signers and peers that users name in commands, and formats their names for messages.
 */
import { Args, Flags } from '@oclif/core'
import { MusigError } from '../../base/errors.js'
import { excerpt, trimPasted } from '../../base/normalize-user-input.js'

/** No cluster has more nodes, and a mistyped range must not fill the memory. */
const MAX_RANGE = 10_000
const RANGE = /^(peer:)?(\d{1,9})[-–](\d{1,9})$/
const SEVERAL = /^\d+[-–,][-–,\d]+$/

/** A signer or peer, by its index. */
export type NodeRef = number | { peer: number }

/** Signers in one flag: `0,3-5`. */
export const signersFlag = Flags.custom<number[]>({ parse: async (typed) => parseSigners(typed) })

/** A signer or peer in a flag or argument: `3`, `peer:0`. */
export const nodeFlag = Flags.custom<NodeRef>({ parse: async (typed) => parseNode(typed) })
export const nodeArg = Args.custom<NodeRef>({ parse: async (typed) => parseNode(typed) })

/** Any number of signers and peers as arguments. The command sets `strict` to false, and calls `parseNodes`. */
export const nodeListArgs = {
  members: Args.string({
    ignoreStdin: true,
    description:
      'The nodes to act on. Name signers by number or range, such as 3 or 0-4, and a peer (a non-voting node) as in peer:0.',
    required: true,
  }),
}

/** A signer in an argument: `3` or `signer 3`. */
export const signerArg = Args.custom<number>({ parse: async (typed) => parseSigner(typed) })

/** Like `signerArg`, but also takes several numbers, as in `0,3-5`. */
export const signersArg = Args.custom<number[]>({
  parse: async (typed) => (SEVERAL.test(typed) ? parseSigners(typed) : [parseSigner(typed)]),
})

/** Like `signerArg`, but text that looks like neither a number nor a peer is a signer's name. */
export const signerOrNameArg = Args.custom<number | string>({ parse: async (typed) => parseSignerOrName(typed) })

/** Like `signerOrNameArg`, but also takes several numbers, as in `0,3-5`. */
export const signersOrNameFlag = Flags.custom<(number | string)[]>({
  parse: async (typed) => (SEVERAL.test(typed) ? parseSigners(typed) : [parseSignerOrName(typed)]),
})

function parseSignerOrName(typed: string): number | string {
  const text = trimPasted(typed, '-')
  return /^(peer:|signer )?[-+.,\d]*$/i.test(text) ? parseSigner(typed) : text
}

function parseSigners(typed: string): number[] {
  return parseNodes([typed]).map((node) =>
    typeof node === 'number' ? node : throwInvalid(`peer:${node.peer}`, 'signer index', '0,3-5'),
  )
}

function parseSigner(typed: string): number {
  const [, number] = /^(?:signer )?(\d{1,9})$/i.exec(trimPasted(typed, '-')) ?? []
  return number === undefined ? throwInvalid(typed, 'signer', 'its number, as in 3') : Number(number)
}

/**
 * Parses nodes and ranges of nodes, given as separate arguments or with commas, and removes
 * duplicates. Throws `BAD_INPUT` for an invalid name or range.
 */
export function parseNodes(typed: readonly unknown[]): NodeRef[] {
  const words = typed.flatMap((word) => String(word).split(/,(?=.)/))
  return [...new Map(words.flatMap(parseRange).map((node) => [nameOf(node), node])).values()]
}

/** Parses `3`, `0-4` or `peer:0-1`. Views print a range with a dash, so that is accepted too. */
function parseRange(typed: string): NodeRef[] {
  const [, peer = '', low, high] = RANGE.exec(trimPasted(typed, '-')) ?? []
  if (low === undefined) return [parseNode(typed)]
  const [first, last] = [Number(low), Number(high)]
  if (first > last)
    throw new MusigError('BAD_INPUT', `“${excerpt(typed)}” runs backwards; write ${peer}${last}-${first}`)
  if (last - first >= MAX_RANGE)
    throw new MusigError('BAD_INPUT', `“${excerpt(typed)}” is too long a range; it may name up to ${MAX_RANGE} nodes`)
  return Array.from({ length: last - first + 1 }, (_, i) => (peer ? { peer: first + i } : first + i))
}

/** Returns a node's name, such as `signer 3` or `peer 0`. */
function nameOf(node: NodeRef): string {
  return typeof node === 'number' ? `signer ${node}` : `peer ${node.peer}`
}

/**
 * Returns a sentence ending that lists the other signers in the processes of the named nodes; empty
 * if there are none.
 */
export function othersText(named: readonly NodeRef[], signers: readonly number[]): string {
  const others = signers.filter((signer) => !named.includes(signer))
  return others.length === 0
    ? ''
    : `, and with ${named.length === 1 ? 'it' : 'them'} ${others.join(', ')} of the same process`
}

/** Returns a sentence opening that names the nodes: `Signers 2, 3 and peer 0 are`. */
export function sentenceSubjectOf(nodes: readonly NodeRef[]): string {
  const signers = nodes.filter((node) => typeof node === 'number')
  const peers = nodes.flatMap((node) => (typeof node === 'number' ? [] : [node.peer]))
  const parts = [listed('signer', signers), listed('peer', peers)].filter((part) => part !== '')
  const text = `${parts.join(' and ')} ${nodes.length === 1 ? 'is' : 'are'}`
  return text.charAt(0).toUpperCase() + text.slice(1)
}

function listed(what: string, indices: readonly number[]): string {
  return indices.length === 0 ? '' : `${what}${indices.length === 1 ? '' : 's'} ${indices.join(', ')}`
}

function parseNode(typed: string): NodeRef {
  const [, peer, index] = /^(peer:)?(\d{1,9})$/.exec(trimPasted(typed, '-')) ?? []
  if (index === undefined) return throwInvalid(typed, 'signer or peer', '3 or peer:0')
  return peer === undefined ? Number(index) : { peer: Number(index) }
}

function throwInvalid(typed: string, what: string, example: string): never {
  throw new MusigError('BAD_INPUT', `“${excerpt(typed)}” is not a valid ${what}; write ${example}`)
}
