/**
 * Gives each operator of a new cluster a token without sending a secret. The creator of the manifest
 * agrees on a secret with each signer's link key (X25519), publishes its own half of the exchange,
 * and forgets the rest. Only the holder of that link key can compute the token again.
 */
import { ed25519, x25519 } from '@noble/curves/ed25519.js'
import { concat, fromHex, type Id, toHex, utf8 } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { digestOf } from '../../base/hash.js'
import { formatToken } from '../../contract/credentials.js'

/** Returns the token of each link key's holder, and the public key from which they derive it. */
export function issueOperatorTokens(
  clusterId: Id,
  linkKeys: readonly Uint8Array[],
): { exchangeKey: Uint8Array; tokens: string[] } {
  const secretKey = x25519.utils.randomSecretKey()
  const tokens = linkKeys.map((linkKey) =>
    tokenOf(clusterId, `the link key ${toHex(linkKey)}`, () =>
      x25519.getSharedSecret(secretKey, ed25519.utils.toMontgomery(linkKey)),
    ),
  )
  return { exchangeKey: x25519.getPublicKey(secretKey), tokens }
}

/** Returns the token that `issueOperatorTokens` has made for this link key. */
export function deriveOperatorToken(clusterId: Id, exchangeKey: Uint8Array, linkSecretKey: Uint8Array): string {
  const secretKey = ed25519.utils.toMontgomerySecret(linkSecretKey)
  return tokenOf(clusterId, 'the key in the archive’s operators.json', () =>
    x25519.getSharedSecret(secretKey, exchangeKey),
  )
}

/** `agree` fails if the other party's key, which `what` names, is not a usable point. */
function tokenOf(clusterId: Id, what: string, agree: () => Uint8Array): string {
  try {
    return formatToken(digestOf(concat(utf8('musig_operator1_'), fromHex(clusterId), agree())))
  } catch (cause) {
    throw new MusigError('BAD_INPUT', `${what} is not a valid public key; ask its sender for a new file`, { cause })
  }
}
