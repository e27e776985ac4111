/**
 * Library functions that verify manifests, proof files, order files, certificates, evidence and
 * multi-signatures offline, using only the manifest. They take JSON and return verdicts. The rules
 * are implemented in `protocol/` and the other folders of `inspect/`.
 */
import { setBitsOf } from '../../base/bitmap.js'
import type { Crypto } from '../../base/bls/backend.js'
import type { MultiSignature } from '../../base/bls/multi-signature.js'
import { noble, nobleEd25519 } from '../../base/bls/noble-backend.js'
import { fromHex, toHex } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import type { Certificate } from '../../protocol/model/certificate.js'
import { copyManifest, loadManifest as loadProved, type Manifest } from '../../protocol/model/manifest.js'
import { readOrderFile } from '../../protocol/model/order-file.js'
import { acceptDigest, valueDigest } from '../../protocol/model/signed-statement-digests.js'
import { type Batch, decodeBatch } from '../../protocol/model/transaction.js'
import { multiSignatureOf } from '../../protocol/model/vote-set.js'
import { readProofFile } from '../../protocol/results/proof-file.js'
import { type ProofVerdict, verifyProofFile } from '../../protocol/results/verify-proof-file.js'
import { verifyInItsEpoch } from '../verification/certificate-epoch.js'
import { type CertificateVerdict, readCertificateFile } from '../verification/verify-certificate.js'
import { type EvidenceVerdict, judgeEvidence } from '../verification/verify-evidence.js'
import { type OrderVerdict, verifyOrderFile } from '../verification/verify-order.js'
import { readClaim, type SignatureVerdict, verifyClaim } from '../verification/verify-signature.js'

/**
 * A manifest whose proofs of possession `loadManifest` has verified. The verification functions
 * require such a manifest.
 */
export interface ProvedManifest extends Manifest {
  readonly proved: true
}

/**
 * One manifest, or the manifests of several epochs. Each certificate or piece of evidence is
 * verified against the manifest of its own epoch. Every reconfiguration starts a new epoch with a
 * new manifest. The folder of a local cluster holds them all: `manifest.json` for epoch 0, and
 * `manifest-N.json` for each later epoch.
 */
export type Manifests = ProvedManifest | readonly ProvedManifest[]

/** Selects the cryptography backend. */
export interface CryptoOptions {
  /**
   * The default is the pure JavaScript backend. In Node, `loadCrypto()` returns the native backend,
   * which verifies about 30 times as fast and gives the same verdicts. `newTransaction` and
   * `signTransaction` already sign natively if Node imports them from `musig-paxos`.
   */
  crypto?: Crypto | undefined
}

/**
 * The options of `verifySignature`. If `manifest` is given, all keys must belong to its signers.
 */
export interface SignatureOptions extends CryptoOptions {
  manifest?: ProvedManifest | undefined
  /** Asks for no proofs of possession, because you have verified them in another way. */
  trustKeys?: boolean | undefined
}

/**
 * Identifies a cluster: its manifest, or any object with its `clusterId`. New transactions get a
 * default expiry only if the object also has the cluster's `retentionSeconds`.
 */
export type ForCluster = Pick<Manifest, 'clusterId' | 'retentionSeconds'>

/** The input of `verifySignature`: a claim that the given keys signed the given messages. */
export interface SignatureClaim {
  /** BLS public keys (48 bytes) in hex. */
  publicKeys: readonly string[]
  /**
   * One message for all keys, or one message per key. A string that starts with `0x` is read as
   * hex, and any other string as UTF-8 text.
   */
  messages: readonly string[]
  /** The aggregate of all signatures (96 bytes) in hex. */
  signature: string
  /**
   * Each signer’s individual signature in hex, if known. If the aggregate is invalid, these
   * identify the signers responsible.
   */
  signatures?: readonly string[] | undefined
  /** Each key’s proof of possession in hex, as in its `NAME.pub.json`. */
  proofs?: readonly string[] | undefined
}

/**
 * The pure JavaScript cryptography backend, which runs in Node and in browsers. It is the default
 * of the verification and signing functions.
 */
export const nobleCrypto: Crypto = { bls: noble, ed25519: nobleEd25519 }

/**
 * Parses a manifest and verifies every signer's keys, proof of possession and link key signature.
 * All later verification relies on these proofs. Throws `BAD_ENCODING` if the manifest is
 * malformed, and `BAD_INPUT` naming the signer whose entry is invalid.
 *
 * @example
 * const manifest = loadManifest(JSON.parse(text))
 */
export function loadManifest(json: unknown, { crypto = nobleCrypto }: CryptoOptions = {}): ProvedManifest {
  return { ...loadProved(json, crypto.bls), proved: true }
}

/**
 * Returns the manifests as a list, and throws unless all came from `loadManifest`. Without proofs
 * of possession, a signer could derive a rogue key from the others' keys and sign for all of them.
 */
function requireProved(manifests: Manifests): readonly [Manifest, ...Manifest[]] {
  const [first, ...others] = Array.isArray(manifests)
    ? (manifests as readonly ProvedManifest[])
    : [manifests as ProvedManifest]
  if (!first) throw new MusigError('BAD_INPUT', 'cannot verify without a manifest: the list of manifests is empty')
  return [copyProved(first), ...others.map(copyProved)]
}

/** Returns a copy, because the core caches by object, and the caller may change its manifest. */
function copyProved(manifest: ProvedManifest): Manifest {
  const { proved, name } = manifest
  if (proved !== true)
    throw new MusigError(
      'BAD_INPUT',
      `cannot verify with the manifest of “${name}”, because its proofs of possession were not checked: use loadManifest`,
    )
  return copyManifest(manifest)
}

/**
 * Verifies a proof file against the genesis manifest. A valid verdict states what is proved: the
 * position and receipt of a transaction, or the values of keys at their heights. Compare its `txId`
 * or keys with those that you expect. Accepts the result of `Client.proveTransaction` or
 * `Client.proveValues`, and the file that the flag `--proof` writes.
 *
 * Throws `BAD_INPUT` or `BAD_ENCODING` if the input is not a proof file, and `BAD_INPUT` if the
 * manifest is not of epoch 0 or did not come from `loadManifest`.
 *
 * @example
 * const verdict = verifyProof(genesis, JSON.parse(text))
 * if (verdict.valid && verdict.type === 'receipt') receipts.set(verdict.txId, verdict.receipt)
 */
export function verifyProof(
  genesis: ProvedManifest,
  proofFile: unknown,
  { crypto = nobleCrypto }: CryptoOptions = {},
): ProofVerdict {
  return verifyProofFile(crypto, copyProved(genesis), readProofFile(proofFile, 'the document'))
}

/**
 * Derives the order of transactions from the signed arrival reports in an order file, and verifies
 * that the decided batches follow it. Accepts the `file` from `Client.exportOrder`, and the file
 * that `musig tx export` writes. A valid file may omit batches; `doubts` lists the signs of that.
 *
 * Throws `BAD_INPUT` or `BAD_ENCODING` if the input is not an order file, and `BAD_INPUT` if the
 * manifest is not of epoch 0, has no fair order, or did not come from `loadManifest`.
 *
 * @example
 * const verdict = verifyOrder(genesis, JSON.parse(text))
 * const transactions = verdict.valid ? verdict.batches.flatMap((batch) => batch.transactions) : []
 */
export function verifyOrder(
  genesis: ProvedManifest,
  orderFile: unknown,
  { crypto = nobleCrypto }: CryptoOptions = {},
): OrderVerdict {
  return verifyOrderFile(crypto, copyProved(genesis), readOrderFile(orderFile, 'the document'))
}

/**
 * Verifies that a certificate proves that its batch is committed. The verdict also lists the
 * signers, the path (fast or slow) and the batch's predecessors. Accepts the result of
 * `Client.certificate`, a file written by `musig tx show --certificate FILE`, or a bare
 * certificate. A fast certificate can be verified completely only together with its batch. The
 * genesis manifest is enough for a document of any epoch that has the field `reconfigurations`.
 *
 * Throws `BAD_INPUT` or `BAD_ENCODING` if the input is not a certificate, and `BAD_INPUT` if a
 * manifest did not come from `loadManifest`.
 *
 * @example
 * const { valid, reason, signers, path } = verifyCertificate(manifest, JSON.parse(text))
 */
export function verifyCertificate(
  manifests: Manifests,
  certificate: unknown,
  { crypto = nobleCrypto }: CryptoOptions = {},
): CertificateVerdict {
  const proved = requireProved(manifests)
  const file = readCertificateFile(certificate, 'the document')
  const oldestFirst = proved.toSorted((a, b) => a.epoch - b.epoch)
  const trusted = oldestFirst.findLast(({ epoch }) => epoch <= file.certificate.epoch) ?? proved[0]
  return verifyInItsEpoch(crypto, trusted, file).verdict
}

/**
 * Verifies evidence of misbehaviour, such as a file from the `evidence` folder of a signer's store.
 * The verdict states which signers violated the protocol, and how. The genesis manifest is enough
 * for most files that contain the reconfigurations up to their epoch. Where it is not, the verdict
 * has `isUnchecked`, and blames nobody.
 *
 * Throws `BAD_INPUT` or `BAD_ENCODING` if the input is not evidence, and `BAD_INPUT` if a manifest
 * did not come from `loadManifest`.
 *
 * @example
 * const { valid, kind, signers, reason } = verifyEvidence(manifest, JSON.parse(text))
 */
export function verifyEvidence(
  manifests: Manifests,
  evidence: unknown,
  { crypto = nobleCrypto }: CryptoOptions = {},
): EvidenceVerdict {
  return judgeEvidence(crypto, requireProved(manifests), evidence, 'the document').verdict
}

/**
 * Verifies a BLS signature or multi-signature, using one pairing per distinct message plus one.
 *
 * With a manifest, every key must belong to one of its signers, and the verdict reports the signer
 * indexes and whether they form a quorum. Without a manifest, keys that share a message need their
 * `proofs` or their own `signatures`, because a rogue key could otherwise sign for all of them.
 *
 * Throws `BAD_INPUT` if a key, message or signature is malformed.
 *
 * @example
 * verifySignature({ publicKeys: [alice, bob], messages: ['hello'], signature, proofs }).valid
 */
export function verifySignature(
  claim: SignatureClaim,
  { manifest, trustKeys, crypto = nobleCrypto }: SignatureOptions = {},
): SignatureVerdict {
  const proved = manifest && copyProved(manifest)
  return verifyClaim(crypto.bls, readClaim(claim, 'the claim'), { manifest: proved, trustKeys })
}

/**
 * Extracts the aggregate signature from a certificate, with the public keys of its signers in
 * manifest order and the digest that each of them signed. Pass the result to `verifySignature` or
 * to any other BLS library. Throws `BAD_INPUT` or `BAD_ENCODING` if the input is not a certificate,
 * and `BAD_INPUT` if it lists a signer that is not in the manifest.
 *
 * @example
 * verifySignature(signatureClaim(manifest, certificate), { manifest }).reachesQuorum
 */
export function signatureClaim(manifest: Manifest, certificate: unknown): SignatureClaim {
  const read = readCertificateFile(certificate, 'the document')
  const { entries, signature } = multiSignatureIn(copyManifest(manifest), read.certificate)
  const signed = entries.flatMap(({ message, signers }) =>
    setBitsOf(signers).map((signer) => ({ message: `0x${toHex(message)}`, signer })),
  )
  signed.sort((a, b) => a.signer - b.signer)
  return {
    publicKeys: signed.map(({ signer }) => {
      const key = manifest.signers[signer]?.publicKey
      if (!key)
        throw new MusigError(
          'BAD_INPUT',
          `the certificate lists signer ${signer}, but the manifest has only signers 0 to ${manifest.n - 1}`,
        )
      return toHex(key)
    }),
    messages: signed.map(({ message }) => message),
    signature: toHex(signature),
  }
}

function multiSignatureIn(manifest: Manifest, certificate: Certificate): MultiSignature {
  if (certificate.type === 'fast') return multiSignatureOf(manifest, certificate.batchId, certificate.votes)
  const { batchId, ballot, value, signers, signature } = certificate
  return {
    entries: [{ message: acceptDigest(manifest, batchId, ballot, valueDigest(manifest.clusterId, value)), signers }],
    signature,
  }
}

/**
 * Decodes a batch and computes its id. Accepts the hex field `batch` of a certificate file, or the
 * field `bytes` of the result of `Client.batch`. Unlike `verifyCertificate`, it does not verify the
 * root signer's signature. Throws `BAD_INPUT` if the input is neither hex nor bytes, and
 * `BAD_ENCODING` if it is not a batch.
 *
 * @example
 * const { id, transactions } = readBatch(manifest, certificate.batch)
 */
export function readBatch(cluster: ForCluster, batch: string | Uint8Array): Batch {
  const bytes = typeof batch === 'string' ? fromHex(batch, 'the batch') : batch
  // The argument may be missing, because a certificate file need not include its batch.
  if (!(bytes instanceof Uint8Array))
    throw new MusigError('BAD_INPUT', 'there is no batch to read: give the encoded batch as hex or a Uint8Array')
  // A decoded batch is cached, and shares the memory of its encoding.
  return decodeBatch(cluster.clusterId, new Uint8Array(bytes))
}
