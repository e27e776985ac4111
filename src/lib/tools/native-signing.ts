/** The functions of `pure.ts` that sign, as a program in Node gets them: with native code by default. */
import { noble } from '../base/bls/noble-backend.js'
import type { CryptoOptions } from '../inspect/public/offline-verification.js'
import * as pure from '../inspect/public/transactions.js'
import { nodeEd25519 } from '../system/crypto/ed25519.js'

/** Both backends give the same signature, but plain JavaScript takes about thirty times as long. */
function withNativeDefault({ crypto = { bls: noble, ed25519: nodeEd25519 } }: CryptoOptions = {}): CryptoOptions {
  return { crypto }
}

export const newTransaction: typeof pure.newTransaction = (cluster, content, options) =>
  pure.newTransaction(cluster, content, withNativeDefault(options))

export const signTransaction: typeof pure.signTransaction = (cluster, transaction, secretKey, options) =>
  pure.signTransaction(cluster, transaction, secretKey, withNativeDefault(options))
