/**
 * Names a signer together with its key. Signers are numbered in the order of their public keys, so
 * the number alone does not tell operators whose signer is meant: the key team-2 may be signer 6.
 */
import { toHex } from '../../base/bytes.js'
import type { Manifest } from '../../protocol/model/manifest.js'

/** The key of the signer with the number `signer`: its name in the manifest, and its public key in hex. */
export interface SignerKey {
  readonly signer: number
  readonly name: string
  readonly publicKey: string
}

/** Names can repeat, so text also gives this many digits of the public key. */
const KEY_DIGITS = 8

/** Returns the key of every signer of these manifests, by number. An earlier manifest adds the evicted signers. */
export function signerKeysOf(
  manifests: readonly Manifest[],
  numberOf: (manifest: Manifest, index: number) => number,
): SignerKey[] {
  const keys = new Map<number, SignerKey>()
  for (const manifest of manifests) {
    for (const [index, { name, publicKey }] of manifest.signers.entries()) {
      const signer = numberOf(manifest, index)
      if (!keys.has(signer)) keys.set(signer, { signer, name, publicKey: toHex(publicKey) })
    }
  }
  return [...keys.values()].sort((a, b) => a.signer - b.signer)
}

/** Names a key: "team-2, key 8f1c2a9b". A name such as `signer-6`, which only repeats the number, is left out. */
export function keyText({ signer, name, publicKey }: SignerKey): string {
  return `${name === `signer-${signer}` ? '' : `${name}, `}key ${publicKey.slice(0, KEY_DIGITS)}`
}

/** Names a signer with its key, if that is among `keys`: "signer 6 (team-2, key 8f1c2a9b)". */
export function signerWithKey(signer: number, keys: readonly SignerKey[] = []): string {
  const key = keys.find((one) => one.signer === signer)
  return key ? `signer ${signer} (${keyText(key)})` : `signer ${signer}`
}

/**
 * Says whose keys these are: "Signer 6 is team-2, key 8f1c2a9b." Leaves out those in `known`, and
 * names such as `signer-6`, which only repeat the number. Returns nothing if no key is left.
 */
export function keySentences(
  keys: readonly SignerKey[] = [],
  known: readonly SignerKey[] = [],
): { tone: 'ink'; text: string }[] {
  const isNews = ({ signer, name }: SignerKey) =>
    name !== `signer-${signer}` && !known.some((one) => one.signer === signer)
  const parts = new Set(keys.filter(isNews).map((key) => `${key.signer} is ${keyText(key)}`))
  return parts.size === 0 ? [] : [{ tone: 'ink', text: `Signer ${[...parts].join('; signer ')}.` }]
}
