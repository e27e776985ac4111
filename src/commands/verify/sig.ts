/**
 * `musig verify sig`: verifies signatures from flags, a file, stdin or a transaction's certificate.
 * Lists the signers, and identifies the faulty signers where possible.
 */

import { existsSync, fstatSync } from 'node:fs'
import { Flags } from '@oclif/core'
import { fromHex, toHex } from '../../lib/base/bytes.js'
import { MusigError } from '../../lib/base/errors.js'
import { bareHex, idPrefix } from '../../lib/base/normalize-user-input.js'
import { listSigners } from '../../lib/inspect/drawing/signer-numbers.js'
import { certificateText } from '../../lib/inspect/verification/format-certificate.js'
import {
  type CertificateFile,
  isCertificateFile,
  readCertificateFile,
} from '../../lib/inspect/verification/verify-certificate.js'
import {
  makeClaim,
  readClaim,
  readDocuments,
  type SignatureClaim,
  type SignatureVerdict,
  verifyClaim,
} from '../../lib/inspect/verification/verify-signature.js'
import { loadManifest } from '../../lib/protocol/model/manifest.js'
import { loadCrypto } from '../../lib/system/crypto/load-crypto.js'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { fileArg, fileFlag, pathOf } from '../../lib/tools/cli/path-flags.js'
import { nameOf, readInput, readJsonInput, readTextInput } from '../../lib/tools/cli/read-input.js'
import { ClusterFolder, clusterFlagSuffix } from '../../lib/tools/cluster/cluster-folder.js'
import { judgeCertificate } from '../../lib/tools/cluster/load-and-verify-manifests.js'
import { type ClusterLocation, readNumbers, withCluster } from '../../lib/tools/cluster/open-cluster-client.js'
import { latestTransaction } from '../../lib/tools/cluster/submission/find-last-executed-transaction.js'
import { exampleSubmitCommand } from '../../lib/tools/cluster/submission/suggest-command-for-first-transaction.js'

/** The maximum number of signers that are listed individually. */
const MAX_LISTED_SIGNERS = 64

export default class VerifySig extends MusigCommand {
  static override summary = 'Verify a signature, or a multi-signature of several signers, offline.'
  static override description =
    'Without arguments, verifies the aggregate signature of the latest transaction of the running cluster. Otherwise, give the public keys, messages and signature as flags or in a file. Keys that share a message need their proofs of possession, from --manifest or --proof, or their own signatures, because a rogue key could otherwise sign for all of them. See docs/reference/command-details.md.'
  static override examples = [
    '<%= config.bin %> verify sig',
    '<%= config.bin %> verify sig 3f2a91',
    '<%= config.bin %> verify sig --pubkey 0xb301803f8b… --message hello --signature 0x8f1c…',
    '<%= config.bin %> verify sig --pubkey PK --message release.tar.gz --file --signature SIGNATURE',
    '<%= config.bin %> verify sig --pubkey PK1 --pubkey PK2 --message 0xdead --message 0xbeef --signature SUM',
    '<%= config.bin %> verify sig signature.json --manifest manifest.json --json',
    'cat signatures.jsonl | <%= config.bin %> verify sig -',
  ]
  static override args = {
    file: fileArg({ description: 'The id of a transaction, or a file with JSON or JSON lines, - for stdin.' }),
  }
  static override flags = {
    pubkey: Flags.string({
      description: 'A signer’s public key in hex. Repeat the flag for each signer.',
      multiple: true,
      multipleNonGreedy: true,
      helpValue: 'HEX',
    }),
    message: Flags.string({
      description:
        'The signed message, as text or 0x… bytes. Give one message if all signers signed the same one, or repeat the flag for each --pubkey.',
      multiple: true,
      multipleNonGreedy: true,
      helpValue: 'TEXT',
    }),
    hex: Flags.boolean({ description: 'Each --message is hex.', dependsOn: ['message'], exclusive: ['file'] }),
    file: Flags.boolean({
      description: 'Each --message is the name of a file whose bytes were signed, or - for stdin.',
      dependsOn: ['message'],
    }),
    signature: Flags.string({
      description: 'The signature, or the aggregate of all signers’ signatures, in hex.',
      helpValue: 'HEX',
    }),
    share: Flags.string({
      description:
        'The individual signature of one signer, before aggregation. Repeat the flag for each --pubkey, so that a failed verification can name the faulty signers.',
      multiple: true,
      multipleNonGreedy: true,
      helpValue: 'HEX',
    }),
    proof: Flags.string({
      description: 'The proof of possession of one key, as in its NAME.pub.json. Repeat the flag for each --pubkey.',
      multiple: true,
      multipleNonGreedy: true,
      dependsOn: ['pubkey'],
      helpValue: 'HEX',
    }),
    'trust-keys': Flags.boolean({
      description: 'Ask for no proofs of possession, because you have verified them in another way.',
    }),
    manifest: fileFlag({
      description: 'The cluster’s manifest. Every key must be in it; the output shows signer indexes and the quorum.',
    }),
    tx: Flags.string({
      description: 'Fetch the certificate of this transaction or batch from the cluster and verify its signature here.',
      helpValue: 'ID',
    }),
    ...clusterFlag,
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(VerifySig)
    const { pubkey, message, signature, share } = flags
    const isId = flags.tx === undefined && args.file !== undefined && isTransactionId(args.file)
    const [tx, file] = isId ? [args.file, undefined] : [flags.tx, args.file]
    const hasSignature = [file, pubkey, message, signature, share].some((other) => other !== undefined)
    if (tx !== undefined && hasSignature)
      throw new MusigError('BAD_INPUT', 'give either --tx, a file, or --pubkey, --message and --signature')
    const location = { home: this.home(flags), cluster: flags.cluster }
    if (tx !== undefined) return this.certificate(await fetchCertificate(tx, location), flags.manifest, location)
    if (!hasSignature) return this.latest(flags.manifest, location)
    const documents = file === undefined ? undefined : await documentsOf(file, [pubkey, message, signature, share])
    const [document] = documents?.documents ?? []
    if (documents?.single && isCertificateFile(document))
      return this.certificate(readCertificateFile(document, documents.what), flags.manifest, location)
    const single = documents?.single ?? true
    const claims = documents ? claimsOf(documents) : [await claimOfFlags(flags)]
    const { bls } = loadCrypto()
    const manifest = flags.manifest === undefined ? undefined : loadManifest(await readJsonInput(flags.manifest), bls)
    const verdicts = claims.map((claim) => verifyClaim(bls, claim, { manifest, trustKeys: flags['trust-keys'] }))
    const valid = verdicts.every((verdict) => verdict.valid)
    if (!valid) this.markCheckFailed()
    const numbers = manifest && readNumbers(location, manifest)
    const signerName: SignerName = (index) => (manifest ? listSigners([index], manifest, numbers) : String(index))
    const [verdict] = verdicts
    const [claim] = claims
    if (single && verdict && claim) {
      this.show(claim, verdict, signerName)
      const isText = !flags.hex && !flags.file && message?.some((typed) => !/^0x/i.test(typed))
      if (isText && !valid && !verdict.unproven)
        this.log('The message was read as text. If it was signed with --hex or --file, add that flag here too.')
      return verdict
    }
    if (!this.jsonEnabled())
      for (const [i, one] of verdicts.entries()) this.log(`${i}: ${describeVerdict(one, signerName)}`)
    if (!this.jsonEnabled()) this.log(`${verdicts.filter((one) => one.valid).length} of ${verdicts.length} valid`)
    return { valid, results: verdicts }
  }

  /**
   * Verifies the certificate of the cluster's latest transaction, and prints the transaction's id.
   */
  private async latest(manifestFile: string | undefined, location: ClusterLocation): Promise<object> {
    const txId = await findLatest(location)
    if (isStdinRedirected()) this.warn('standard input was not read; to verify it, run: musig verify sig -')
    this.log(`Verifying the latest transaction of the cluster “${location.cluster}”: ${txId}`)
    return { ...(await this.certificate(await fetchCertificate(txId, location), manifestFile, location)), txId }
  }

  /**
   * Verifies a certificate against the given manifest, or else against the cluster's manifest of
   * the certificate's epoch.
   */
  private async certificate(
    file: CertificateFile,
    manifestFile: string | undefined,
    location: ClusterLocation,
  ): Promise<object> {
    const crypto = loadCrypto()
    const { epoch } = file.certificate
    const given = manifestFile === undefined ? undefined : await readJsonInput(manifestFile)
    const { manifest, verdict } = judgeCertificate(crypto, given, location, file)
    if (!verdict.valid) this.markCheckFailed()
    this.draw((options) => certificateText(verdict, manifest, options, readNumbers(location, manifest)))
    return { ...verdict, epoch }
  }

  private show(claim: SignatureClaim, verdict: SignatureVerdict, signerName: SignerName): void {
    if (this.jsonEnabled()) return
    this.log(describeVerdict(verdict, signerName))
    const keys = claim.publicKeys.slice(0, MAX_LISTED_SIGNERS)
    if (verdict.signers.length < claim.publicKeys.length) return
    this.table(
      ['signer', 'public key', 'message', ...(verdict.faulty ? ['share'] : [])],
      keys.map((key, i) => [
        signerName(verdict.signers[i] ?? i),
        toHex(key),
        short(claim.messages[i]),
        ...(verdict.faulty ? [shareOf(verdict, i)] : []),
      ]),
    )
    if (keys.length < claim.publicKeys.length) this.log(`and ${claim.publicKeys.length - keys.length} more`)
  }
}

type SignerName = (index: number) => string

interface Documents {
  what: string
  documents: unknown[]
  single: boolean
}

async function documentsOf(file: string, others: readonly unknown[]): Promise<Documents> {
  if (others.some((other) => other !== undefined))
    throw new MusigError('BAD_INPUT', 'give either a file or --pubkey, --message and --signature, not both')
  const what = nameOf(file)
  return { what, ...readDocuments(await readTextInput(file), what) }
}

function claimsOf({ what, documents, single }: Documents): SignatureClaim[] {
  return documents.map((document, i) => readClaim(document, single ? what : `${what}, signature ${i}`))
}

/**
 * Returns the id of the latest transaction. Throws `BAD_INPUT` if there is no running cluster with
 * an executed transaction.
 */
async function findLatest(location: ClusterLocation): Promise<string> {
  const nothingToVerify = (reason: string): MusigError =>
    new MusigError('BAD_INPUT', `nothing to verify: no file or signature was given, and ${reason}`)
  const folder = new ClusterFolder(location.home, location.cluster)
  const start = `start it with: musig cluster up${clusterFlagSuffix(location.cluster)}`
  if (!folder.hasRecord()) throw nothingToVerify(`there is no cluster “${location.cluster}”; ${start}`)
  const txId = await withCluster(location, latestTransaction).catch((error: unknown) => {
    if (!(error instanceof MusigError && error.code === 'UNREACHABLE')) throw error
    throw nothingToVerify(`the latest transaction cannot be fetched: ${error.message}`)
  })
  if (txId !== undefined) return txId
  throw nothingToVerify(
    `the cluster “${location.cluster}” lists no executed transaction; submit one with: ${exampleSubmitCommand(folder)}`,
  )
}

/** Whether an argument is an id or its prefix. A file with such a name comes first. */
function isTransactionId(typed: string): boolean {
  return /^[0-9a-f]{6,}$/.test(bareHex(typed)) && !typed.includes('/') && !existsSync(typed)
}

/** Whether a file or a shell pipe is connected to standard input. */
function isStdinRedirected(): boolean {
  try {
    const stdin = fstatSync(0)
    return stdin.isFile() || stdin.isFIFO()
  } catch {
    return false
  }
}

async function fetchCertificate(tx: string, location: ClusterLocation): Promise<CertificateFile> {
  const id = idPrefix(tx, 'transaction')
  return readCertificateFile(
    await withCluster(location, ({ client }) => client.certificate(id)),
    'the signer’s response',
  )
}

interface ClaimFlags {
  pubkey: string[] | undefined
  message: string[] | undefined
  hex: boolean | undefined
  file: boolean | undefined
  signature: string | undefined
  share: string[] | undefined
  proof: string[] | undefined
}

async function claimOfFlags(flags: ClaimFlags): Promise<SignatureClaim> {
  const { pubkey, message, hex, file, signature, share, proof } = flags
  if (!pubkey || !message || signature === undefined) {
    const missing = [
      pubkey ? '' : '--pubkey',
      message ? '' : '--message',
      signature === undefined ? '--signature' : '',
    ].filter((flag) => flag !== '')
    throw new MusigError('BAD_INPUT', `nothing to verify: ${missing.join(', ')} missing; give all three, or a file`)
  }
  const messages: (string | Uint8Array)[] = []
  for (const typed of message) {
    if (file) messages.push(await readInput(pathOf(typed)))
    else messages.push(hex ? fromHex(typed, 'the message') : typed)
  }
  return makeClaim(pubkey, messages, signature, { shares: share, proofs: proof })
}

function shareOf(verdict: SignatureVerdict, location: number): string {
  return verdict.faulty?.includes(verdict.signers[location] ?? -1) ? 'WRONG' : 'right'
}

function short(message: Uint8Array | undefined): string {
  const hex = toHex(message ?? new Uint8Array())
  return hex.length <= 32 ? `0x${hex}` : `0x${hex.slice(0, 31)}…`
}

function describeVerdict(
  { valid, signers, distinctMessages, quorum, reachesQuorum, faulty, unproven, reason }: SignatureVerdict,
  signerName: SignerName,
): string {
  const who = `${signers.length} ${signers.length === 1 ? 'signer' : 'signers'}, ${distinctMessages} distinct ${distinctMessages === 1 ? 'message' : 'messages'}`
  const against = quorum === undefined ? '' : `, ${reachesQuorum ? 'a quorum' : 'no quorum'} (${quorum} needed)`
  const blame = faulty && faulty.length > 0 ? `; faulty signers: ${faulty.map(signerName).join(', ')}` : ''
  if (unproven) return `NOT PROVEN: ${reason} (--manifest, --proof or --trust-keys)`
  return valid ? `Valid: ${who}${against}` : `INVALID: ${reason}${blame} (${who}${against})`
}
