/**
 * Derives an operator's first tokens from its signer's link key, so that a deployment can be written
 * again with the same ones, and nobody else ever knows them.
 */
import { ed25519, x25519 } from '@noble/curves/ed25519.js'
import { concat, fromHex, type Id, utf8 } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { digestOf } from '../../base/hash.js'
import { formatToken } from '../../protocol/contract/credentials.js'

/** Neither token reveals the other, so the one for pages may be published. */
export interface OperatorTokens {
  operator: string
  pages: string
}

export function deriveOwnTokens(clusterId: Id, linkSecretKey: Uint8Array): OperatorTokens {
  return tokensOf(clusterId, linkSecretKey)
}

/**
 * Returns the tokens that an archive with `operators.json` lists for this link key. Its creator has
 * agreed on a secret with each signer's link key (X25519), and published its own half of the exchange.
 */
export function deriveIssuedTokens(clusterId: Id, exchangeKey: Uint8Array, linkSecretKey: Uint8Array): OperatorTokens {
  const secretKey = ed25519.utils.toMontgomerySecret(linkSecretKey)
  try {
    return tokensOf(clusterId, x25519.getSharedSecret(secretKey, exchangeKey))
  } catch (cause) {
    const problem = 'the key in the archive’s operators.json is not a valid public key; ask its sender for a new file'
    throw new MusigError('BAD_INPUT', problem, { cause })
  }
}

function tokensOf(clusterId: Id, secret: Uint8Array): OperatorTokens {
  const tokenFor = (purpose: string) => formatToken(digestOf(concat(utf8(purpose), fromHex(clusterId), secret)))
  return { operator: tokenFor('musig_operator1_'), pages: tokenFor('musig_customers1_') }
}
