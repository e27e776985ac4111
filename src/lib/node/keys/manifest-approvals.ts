/**
 * Creates, reads and verifies approvals. An approval is a small file in which an operator signs a
 * cluster's genesis manifest or a reconfiguration, using the signer key on their own machine.
 * Operators then share these files.
 */
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { Bls } from '../../base/bls/backend.js'
import { equalBytes, toHex } from '../../base/bytes.js'
import { bytes, type Decoded, fromJson, list, object, toJson } from '../../base/codec.js'
import { MusigError, reasonOf } from '../../base/errors.js'
import { listOf } from '../../base/normalize-user-input.js'
import { readJsonText } from '../../base/text-decoding.js'
import { genesisDigest, type Manifest, type SignerEntry } from '../../protocol/model/manifest.js'
import { readPrivateFile, systemCode } from '../../system/private-files.js'

/** The genesis manifest or reconfiguration that signers are asked to approve. */
export interface ApprovalSubject {
  /** A description for messages, such as `the manifest of “bank”`. */
  name: string
  /** What each approving signer signs. */
  digest: Uint8Array
  signers: readonly Pick<SignerEntry, 'name' | 'publicKey'>[]
}

/** Each list has one entry. An approval of a version 1 proposal may have two, and may lie in the same folder. */
const approvalCodec = object({
  approves: list(bytes(32), 2),
  publicKey: bytes(48),
  signatures: list(bytes(96), 2),
})

/** A signer's signature of a digest. */
export interface Approval {
  message: Uint8Array
  publicKey: Uint8Array
  signature: Uint8Array
}

/** The signatures of the approving signers, by index in the subject's signer list. */
export type Approvals = ReadonlyMap<number, Uint8Array>

/** An approval that was read, in the form in which its signature is verified. */
interface UnverifiedApproval extends Omit<Approval, 'publicKey'> {
  file: string
  signerIndex: number
  publicKeys: Uint8Array[]
}

/**
 * Returns the approval subject for a genesis manifest. Throws `BAD_INPUT` if the manifest belongs
 * to a later epoch.
 */
export function genesisSubject(manifest: Manifest): ApprovalSubject {
  const { name, epoch, signers } = manifest
  if (epoch > 0)
    throw new MusigError(
      'BAD_INPUT',
      `cannot approve manifest “${name}”: it belongs to epoch ${epoch}, and only the genesis manifest (epoch 0) is approved directly; to change the signers, approve the file written by musig manifest propose`,
    )
  return { name: `the manifest of “${name}”`, digest: genesisDigest(manifest), signers }
}

/** Signs an approval. Throws `BAD_INPUT` if the key does not belong to a signer of the subject. */
export function signApproval(
  bls: Bls,
  subject: ApprovalSubject,
  { publicKey, secretKey }: { publicKey: Uint8Array; secretKey: Uint8Array },
): Approval {
  signerIndexIn(subject, publicKey)
  return { message: subject.digest, publicKey, signature: bls.sign(secretKey, subject.digest) }
}

/** Returns the JSON content of an approval file. */
export function approvalJson({ message, publicKey, signature }: Approval): object {
  const approval = { approves: [message], publicKey, signatures: [signature] }
  return { schema: 1, ...(toJson(approvalCodec, approval) as object) }
}

/**
 * Reads and verifies the approvals of a subject. `paths` lists files and folders; approvals of
 * other subjects in a folder are skipped, and a signer may appear more than once. Throws
 * `NOT_FOUND`, `BAD_INPUT` or `BAD_ENCODING`, naming the file, if it is missing, is malformed,
 * approves something else, comes from an unknown signer or has an invalid signature.
 */
export async function readApprovals(paths: readonly string[], subject: ApprovalSubject, bls: Bls): Promise<Approvals> {
  const { digest: message, name } = subject
  const read: UnverifiedApproval[] = []
  for (const path of paths)
    for (const file of await filesAt(path)) {
      const { approves, publicKey, signatures } = await readApproval(file)
      if (approves.map(toHex).join() !== toHex(message)) {
        if (file !== path) continue
        throw new MusigError('BAD_INPUT', `${file} approves something other than ${name}; omit this file`)
      }
      const [signature = new Uint8Array()] = signatures
      read.push({
        file,
        signerIndex: signerIndexIn(subject, publicKey, file),
        message,
        publicKeys: [publicKey],
        signature,
      })
    }
  if (!bls.verifyAll(read)) {
    const bad = read.find((signed) => !bls.verifyAll([signed]))
    throw new MusigError(
      'BAD_INPUT',
      `the signature in ${bad?.file} is invalid; ask the signer’s operator for a new approval`,
    )
  }
  return new Map(read.map(({ signerIndex, signature }) => [signerIndex, signature]))
}

/**
 * Checks that all signers have approved the genesis manifest. Throws the errors of `readApprovals`,
 * or `BAD_INPUT` with the names of the signers whose approval is missing.
 */
export async function checkGenesisApproved(manifest: Manifest, folder: string, bls: Bls): Promise<void> {
  const subject = genesisSubject(manifest)
  const approvals = await readApprovals([folder], subject, bls)
  const missing = subject.signers.filter((_, signerIndex) => !approvals.has(signerIndex)).map(({ name }) => name)
  if (missing.length > 0)
    throw new MusigError(
      'BAD_INPUT',
      `${folder} has no approval of ${subject.name} by ${listOf(missing)}; each signer’s operator must run: musig manifest approve`,
    )
}

function signerIndexIn({ name, signers }: ApprovalSubject, publicKey: Uint8Array, file?: string): number {
  const signerIndex = signers.findIndex((signer) => equalBytes(signer.publicKey, publicKey))
  if (signerIndex >= 0) return signerIndex
  const whose = `the key ${toHex(publicKey).slice(0, 12)}${file === undefined ? '' : ` in ${file}`}`
  throw new MusigError('BAD_INPUT', `${whose} does not belong to any signer that can approve ${name}`)
}

async function readApproval(file: string): Promise<Decoded<typeof approvalCodec>> {
  const json = readJsonText(await readPrivateFile(file, { loose: true }), file)
  if (typeof json !== 'object' || json === null) throw new MusigError('BAD_ENCODING', `${file}: not an object`)
  const { schema, ...rest } = json as Record<string, unknown>
  if (schema !== 1) throw new MusigError('BAD_ENCODING', `${file}.schema: unsupported version, expected 1`)
  return fromJson(approvalCodec, rest, file)
}

/** Returns the path itself if it is a file, or the JSON files in it if it is a folder. */
async function filesAt(path: string): Promise<string[]> {
  const names = await readdir(path).catch((error: unknown) => {
    if (systemCode(error) === 'ENOTDIR') return undefined
    throw new MusigError('NOT_FOUND', `${path} cannot be read: ${reasonOf(error)}`, { cause: error })
  })
  if (!names) return [path]
  return names
    .filter((name) => name.endsWith('.json') && !name.startsWith('.'))
    .sort()
    .map((name) => join(path, name))
}
