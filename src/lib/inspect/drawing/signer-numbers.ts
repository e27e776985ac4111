/**
 * Names signers for people. Signed data and JSON identify a signer by its index in the manifest of
 * one epoch. Text uses the signer's number instead, which is the same in every epoch.
 */
import { toHex } from '../../base/bytes.js'
import { fromJson } from '../../base/codec.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { addedSignerOf, removedKeyOf, stepCodec } from '../../protocol/model/reconfiguration.js'
import type { Numbered } from '../batch/diagram-data.js'

/** Looks up the manifest of an epoch, and the numbers by which commands identify signers. */
export interface Numbering {
  /** Returns the manifest of `epoch`, or the latest manifest if `epoch` is omitted. */
  manifestOf(epoch?: number): Manifest
  /** The number of the signer with this index in the manifest. */
  numberOf(manifest: Manifest, index: number): number
}

/** Returns the number of each signer of an epoch, by index. */
export function numbersIn({ manifestOf, numberOf }: Numbering, epoch: number | undefined): number[] {
  const manifest = manifestOf(epoch)
  return manifest.signers.map((_, index) => numberOf(manifest, index))
}

/**
 * Returns the number of each signer at the end of a verified chain of reconfigurations, by index.
 * A founder's number is its index in the genesis manifest, and each new key gets the next number.
 */
export function numbersAfter(genesis: Manifest, chain: readonly unknown[]): number[] {
  const everyKey = genesis.signers.map(({ publicKey }) => toHex(publicKey))
  const present = new Set(everyKey)
  for (const entry of chain) {
    const step = fromJson(stepCodec, (entry as { step: unknown }).step)
    const [removed, added] = [removedKeyOf(step), addedSignerOf(step)]
    if (removed) present.delete(toHex(removed))
    if (!added) continue
    const key = toHex(added.publicKey)
    present.add(key)
    if (!everyKey.includes(key)) everyKey.push(key)
  }
  return [...present].sort().map((key) => everyKey.indexOf(key))
}

/** Returns the function that translates an index in this data into the signer's number. */
export function toNumber({ numbers }: Numbered): (index: number) => number {
  return (index) => numbers?.[index] ?? index
}

/** Formats signer numbers as ranges, such as "0–3, 7". */
export function signerRanges(signers: readonly number[]): string {
  const ranges: [number, number][] = []
  for (const signer of [...new Set(signers)].sort((a, b) => a - b)) {
    const last = ranges.at(-1)
    if (last && last[1] === signer - 1) last[1] = signer
    else ranges.push([signer, signer])
  }
  return ranges
    .map(([from, to]) => (from === to ? `${from}` : to === from + 1 ? `${from}, ${to}` : `${from}–${to}`))
    .join(', ')
}

/** Formats signer numbers as one argument of a command, such as "0-3,7". */
export function signersArgument(signers: readonly number[]): string {
  return signerRanges(signers).replaceAll('–', '-').replaceAll(' ', '')
}

/** Names signers by their numbers: "signer 3", "signers 0–3, 7". */
export function signersText(signers: readonly number[]): string {
  return `signer${new Set(signers).size === 1 ? '' : 's'} ${signerRanges(signers)}`
}

/** The widest list of signers or nodes. A wider one is replaced by their number. */
export const LIST_COLUMNS = 40

/** Names signers, or counts them if their list is too wide. */
export function fewSigners(signers: readonly number[], columns = LIST_COLUMNS): string {
  const listed = signersText(signers)
  return listed.length <= columns ? listed : `${new Set(signers).size} signers`
}

/** Returns the number in a node's name, such as `signer 3`. Undefined if the node is no signer. */
export function signerNamed(node: string): number | undefined {
  const [, number] = /^signer (\d+)$/.exec(node) ?? []
  return number === undefined ? undefined : Number(number)
}

/** Lists nodes by their names, with the signers as ranges: "signers 0–3, 7, peer 0". */
export function nodesText(nodes: readonly string[]): string {
  const signers = nodes.flatMap((node) => signerNamed(node) ?? [])
  const others = nodes.filter((node) => signerNamed(node) === undefined)
  return [...(signers.length > 0 ? [signersText(signers)] : []), ...others].join(', ')
}

/**
 * Lists signers of a manifest by their numbers. The manifest of a later epoch alone does not give
 * the numbers, so without `numbers` the list has the names from the manifest.
 */
export function listSigners(indexes: readonly number[], { signers }: Manifest, numbers: Numbered['numbers']): string {
  return numbers
    ? signerRanges(indexes.map(toNumber({ numbers })))
    : indexes.map((index) => `“${signers[index]?.name ?? '?'}”`).join(', ')
}
