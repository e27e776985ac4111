/**
 * Gives each operator of a new cluster its tokens without sending a secret. The creator of the
 * manifest agrees on a secret with each signer's link key (X25519), publishes its own half of the
 * exchange, and forgets the rest. Only the holder of that link key can compute the tokens again.
 */
import { ed25519, x25519 } from '@noble/curves/ed25519.js'
import { concat, fromHex, type Id, toHex, utf8 } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { digestOf } from '../../base/hash.js'
import { formatToken } from '../../protocol/contract/credentials.js'

/** Neither token reveals the other, so the one for pages may be published. */
export interface OperatorTokens {
  operator: string
  pages: string
}

/** Returns the tokens of each link key's holder, and the public key from which they derive them. */
export function issueOperatorTokens(
  clusterId: Id,
  linkKeys: readonly Uint8Array[],
): { exchangeKey: Uint8Array; tokens: OperatorTokens[] } {
  const secretKey = x25519.utils.randomSecretKey()
  const tokens = linkKeys.map((linkKey) =>
    tokensOf(clusterId, `the link key ${toHex(linkKey)}`, () =>
      x25519.getSharedSecret(secretKey, ed25519.utils.toMontgomery(linkKey)),
    ),
  )
  return { exchangeKey: x25519.getPublicKey(secretKey), tokens }
}

/** Returns the tokens that `issueOperatorTokens` has made for this link key. */
export function deriveOperatorTokens(
  clusterId: Id,
  exchangeKey: Uint8Array,
  linkSecretKey: Uint8Array,
): OperatorTokens {
  const secretKey = ed25519.utils.toMontgomerySecret(linkSecretKey)
  return tokensOf(clusterId, 'the key in the archive’s operators.json', () =>
    x25519.getSharedSecret(secretKey, exchangeKey),
  )
}

/** `agree` fails if the other party's key, which `what` names, is not a usable point. */
function tokensOf(clusterId: Id, what: string, agree: () => Uint8Array): OperatorTokens {
  try {
    const secret = agree()
    const tokenFor = (purpose: string) => formatToken(digestOf(concat(utf8(purpose), fromHex(clusterId), secret)))
    return { operator: tokenFor('musig_operator1_'), pages: tokenFor('musig_customers1_') }
  } catch (cause) {
    throw new MusigError('BAD_INPUT', `${what} is not a valid public key; ask its sender for a new file`, { cause })
  }
}
