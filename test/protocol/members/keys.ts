/** Test fixture: members with their keys, and the statements that they sign. */
import { sha256 } from '../../../src/lib/base/hash.js'
import { linkSecretOf } from '../../../src/lib/node/keys/keystore.js'
import type { KnownToken } from '../../../src/lib/protocol/members/entries.js'
import { type Content, type Statement, signStatement } from '../../../src/lib/protocol/members/statements.js'
import { type SignerEntry, signerEntry } from '../../../src/lib/protocol/model/manifest.js'
import { loadCrypto } from '../../../src/lib/system/crypto/load-crypto.js'

export const crypto = loadCrypto()
export type Member = SignerEntry & { secretKey: Uint8Array; linkSecretKey: Uint8Array }

export const MEMBERS: readonly Member[] = Array.from({ length: 10 }, (_, i) => {
  const secretKey = new Uint8Array(32).fill(i + 1)
  const linkSecretKey = linkSecretOf(secretKey)
  return { ...signerEntry(crypto, secretKey, linkSecretKey, `m${i}`, ''), secretKey, linkSecretKey }
})

export const entryOf = ({ secretKey: _, linkSecretKey: __, ...entry }: Member): SignerEntry => entry

export function tokenNamed(name: string, rights: Partial<KnownToken> = {}): KnownToken {
  return { name, role: 'submit', sha256: sha256(Buffer.from(name)), perSecond: 1000, ...rights }
}

export function signed(clusterId: string, member: Member, content: Content): Statement {
  return signStatement(crypto.ed25519, clusterId, member, content)
}
