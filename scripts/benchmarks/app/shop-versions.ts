/** The customers and the issuer of the benchmark's shop. */
import { createHash } from 'node:crypto'
import type { Account } from '../../../src/app.js'
import { toHex } from '../../../src/lib/base/bytes.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'

export const START_BALANCE = 1e12

export interface Customer {
  name: string
  account: Account
  secretKey: Uint8Array
  publicKey: string
}

export function customerNamed(name: string): Customer {
  const secretKey = new Uint8Array(createHash('sha256').update(`app shop ${name}`).digest())
  return { name, account: `${name}@shop`, secretKey, publicKey: toHex(nodeEd25519.publicKey(secretKey)) }
}

export const ISSUER = customerNamed('issuer')
