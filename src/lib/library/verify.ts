/**
 * Verifies with the manifest alone, for programs: manifests, certificates, evidence and
 * multi-signatures. Takes JSON and returns verdicts. The core and `inspect` have the rules.
 */
import { membersOf } from '../base/bitmap.js'
import { fromHex, toHex } from '../base/bytes.js'
import { MusigError } from '../base/errors.js'
import type { Crypto } from '../bls/backend.js'
import type { MultiSignature } from '../bls/multi-signature.js'
import { noble, nobleEd25519 } from '../bls/noble.js'
import type { Certificate } from '../core/model/certificate.js'
import { loadManifest as loadProved, type Manifest, publicKeysOf } from '../core/model/manifest.js'
import { acceptDigest, valueDigest } from '../core/model/statement.js'
import { type Batch, decodeBatch } from '../core/model/transaction.js'
import { multiSignatureOf } from '../core/model/vote-set.js'
import {
  type CertificateVerdict,
  readCertificateFile,
  verifyCertificate as verifyCertificateFile,
} from '../inspect/verify-certificate.js'
import { type EvidenceVerdict, verifyEvidenceFile } from '../inspect/verify-evidence.js'
import { readClaim, type SignatureVerdict, verifyClaim } from '../inspect/verify-signature.js'

/** A manifest with checked proofs, with which everything else is verified. */
export interface ProvedManifest extends Manifest {
  readonly proved: true
}

/**
 * A manifest, or those of several epochs, each of which is used for what belongs to its epoch.
 * Every change of the signers begins a new epoch with a new manifest. The folder of a local cluster
 * has them all: `manifest.json` of epoch 0, and `manifest-N.json` of each later one.
 */
export type Manifests = ProvedManifest | readonly ProvedManifest[]

/** The choice of the crypto. */
export interface CryptoOptions {
  /**
   * Default: the one in plain JavaScript. In Node `loadCrypto()` gives the native one, which
   * verifies about 30 times as fast, with the same verdicts.
   */
  crypto?: Crypto | undefined
}

/** The options of `verifySignature`. `manifest`: the signers must be in it. */
export interface SignatureOptions extends CryptoOptions {
  manifest?: ProvedManifest | undefined
}

/** A cluster: its manifest, or only its id. */
export type ForCluster = Pick<Manifest, 'clusterId'>

/** The claim that these keys signed these messages, as text, for `verifySignature`. */
export interface SignatureClaim {
  /** BLS public keys (48 bytes) in hex. */
  publicKeys: readonly string[]
  /** One message for all keys, or one for each: `0x…` for bytes, any other text for its UTF-8. */
  messages: readonly string[]
  /** The aggregate of all signatures (96 bytes) in hex. */
  signature: string
  /**
   * Each signer’s own signature in hex, if known. They show which signers are at fault if the
   * aggregate is wrong.
   */
  signatures?: readonly string[] | undefined
}

/** The crypto in plain JavaScript, which runs everywhere. All functions here use it by default. */
export const nobleCrypto: Crypto = { bls: noble, ed25519: nobleEd25519 }

/**
 * Reads and checks a manifest: the keys of every signer, every proof of possession and every link
 * key’s signature. All later verification relies on these proofs. Errors: `BAD_ENCODING`,
 * `BAD_INPUT` with the faulty signer.
 *
 * @example
 * const manifest = loadManifest(JSON.parse(text))
 */
export function loadManifest(json: unknown, { crypto = nobleCrypto }: CryptoOptions = {}): ProvedManifest {
  return { ...loadProved(json, crypto.bls), proved: true }
}

/**
 * The manifests as a list, after a check that their proofs were checked. Without proofs a signer
 * could combine its key with those of others into a rogue key, and sign for all of them.
 */
function provedIn(manifests: Manifests): readonly [ProvedManifest, ...ProvedManifest[]] {
  const [first, ...others] = Array.isArray(manifests)
    ? (manifests as readonly ProvedManifest[])
    : [manifests as ProvedManifest]
  if (!first) throw new MusigError('BAD_INPUT', 'there is no manifest to check with')
  for (const manifest of [first, ...others]) checkProved(manifest)
  return [first, ...others]
}

function checkProved({ proved, name }: ProvedManifest): void {
  if (proved !== true)
    throw new MusigError(
      'BAD_INPUT',
      `the manifest of “${name}” was read without its proofs, and nothing can be verified with it: use loadManifest`,
    )
}

/**
 * Judges a certificate: whether it proves that its batch is committed, which signers signed, on
 * which path it was decided, and which batches go before. Accepts the result of
 * `Client.certificate`, a file of `musig tx show --certificate FILE`, or a certificate alone; a
 * fast one is judged completely only together with its batch. Errors: `BAD_INPUT`, `BAD_ENCODING`
 * if it is not a certificate; `BAD_INPUT` if the manifest is not from `loadManifest`.
 *
 * @example
 * const { valid, reason, signers, path } = verifyCertificate(manifest, JSON.parse(text))
 */
export function verifyCertificate(
  manifests: Manifests,
  certificate: unknown,
  { crypto = nobleCrypto }: CryptoOptions = {},
): CertificateVerdict {
  const proved = provedIn(manifests)
  const file = readCertificateFile(certificate, 'the document')
  return verifyCertificateFile(crypto, proved.find(({ epoch }) => epoch === file.certificate.epoch) ?? proved[0], file)
}

/**
 * Judges a proof of guilt, as signers keep it in the folder `evidence` of their store: which
 * signers broke the protocol, and how. Errors: `BAD_INPUT`, `BAD_ENCODING` if it is not evidence;
 * `BAD_INPUT` if the manifest is not from `loadManifest`.
 *
 * @example
 * const { valid, kind, signers, reason } = verifyEvidence(manifest, JSON.parse(text))
 */
export function verifyEvidence(
  manifests: Manifests,
  evidence: unknown,
  { crypto = nobleCrypto }: CryptoOptions = {},
): EvidenceVerdict {
  const [first, ...others] = provedIn(manifests)
  const verdict = verifyEvidenceFile(crypto, first, evidence, 'the document')
  // All parts of a proof are of one epoch, so it is not valid with the manifest of another.
  return verdict.valid || others.length === 0 ? verdict : verifyEvidence(others, evidence, { crypto })
}

/**
 * Verifies a BLS signature or multi-signature, with one pairing for each distinct message and one
 * more. With a manifest, signers are named by their index, must be in it, and are compared with its
 * quorum. Without one, the caller must have checked proofs of possession, because nothing else
 * shows that the keys’ owners know their secret keys. Errors: `BAD_INPUT` if keys, messages or
 * signatures are malformed.
 *
 * @example
 * verifySignature({ publicKeys: [alice, bob], messages: ['hello'], signature }).valid
 */
export function verifySignature(
  claim: SignatureClaim,
  { manifest, crypto = nobleCrypto }: SignatureOptions = {},
): SignatureVerdict {
  if (manifest) checkProved(manifest)
  return verifyClaim(crypto.bls, readClaim(claim, 'the claim'), manifest)
}

/**
 * The claim of the aggregate signature in a certificate: its signers in the order of the manifest,
 * and the digest that each of them signed, computed from the certificate. For `verifySignature` or
 * any other BLS library. Errors: those of `verifyCertificate`; `BAD_INPUT` if it names signers that
 * are not in the manifest.
 *
 * @example
 * verifySignature(signatureClaim(manifest, certificate), { manifest }).reachesQuorum
 */
export function signatureClaim(manifest: Manifest, certificate: unknown): SignatureClaim {
  const read = readCertificateFile(certificate, 'the document')
  const { entries, signature } = multiSignatureIn(manifest, read.certificate)
  const keys = publicKeysOf(manifest)
  const signed = entries.flatMap(({ message, signers }) =>
    membersOf(signers).map((signer) => ({ message: `0x${toHex(message)}`, signer })),
  )
  signed.sort((a, b) => a.signer - b.signer)
  return {
    publicKeys: signed.map(({ signer }) => {
      const key = keys[signer]
      if (!key)
        throw new MusigError(
          'BAD_INPUT',
          `the certificate names signer ${signer}; the manifest has ${manifest.n}, from 0`,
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
 * Reads the encoding of a batch, as in certificates (`batch`, hex) and in results of `Client.batch`
 * (`bytes`), and computes its id. Does not check the initiator's signature; `verifyCertificate`
 * does. Errors: `BAD_INPUT` if it is neither hex nor bytes, `BAD_ENCODING`.
 *
 * @example
 * const { id, transactions } = readBatch(manifest, certificate.batch)
 */
export function readBatch(cluster: ForCluster, batch: string | Uint8Array): Batch {
  const bytes = typeof batch === 'string' ? fromHex(batch, 'the batch') : batch
  // A certificate may come without a batch.
  if (!(bytes instanceof Uint8Array))
    throw new MusigError('BAD_INPUT', 'there is no batch to read: give hex or a Uint8Array')
  return decodeBatch(cluster.clusterId, bytes)
}
