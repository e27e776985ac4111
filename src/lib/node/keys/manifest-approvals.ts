/**
 * Creates, reads and verifies approvals. An approval is a small file in which an operator signs a
 * cluster's genesis manifest or a reconfiguration, using the signer key on their own machine.
 * Operators then share these files.
 */
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { equalBytes, toHex } from '../../base/bytes.js'
import { bytes, type Decoded, fromJson, list, object, toJson } from '../../base/codec.js'
import { MusigError, reasonOf } from '../../base/errors.js'
import { listOf } from '../../base/normalize-user-input.js'
import { readJsonText } from '../../base/text-decoding.js'
import type { Bls } from '../../bls/backend.js'
import { genesisDigest, type Manifest, type SignerEntry } from '../../core/model/manifest.js'
import { MAX_STEPS } from '../../core/model/reconfiguration.js'
import { readPrivateFile, systemCode } from '../../system/private-files.js'

/** The genesis manifest or reconfiguration that signers are asked to approve. */
export interface ApprovalSubject {
  /** A description for messages, such as `the manifest of “bank”`. */
  name: string
  /** The digests that each approving signer signs. */
  digests: readonly Uint8Array[]
  signers: readonly Pick<SignerEntry, 'name' | 'publicKey'>[]
}

const approvalCodec = object({
  approves: list(bytes(32), MAX_STEPS),
  publicKey: bytes(48),
  /** One signature for each digest in `approves`. */
  signatures: list(bytes(96), MAX_STEPS),
})

/** The content of a signer's approval file. */
export type Approval = Decoded<typeof approvalCodec>
/** The signatures of the approving signers, by index in the subject's signer list. */
export type Approvals = ReadonlyMap<number, readonly Uint8Array[]>

/** An approval that was read, before its signatures are verified. */
interface UnverifiedApproval {
  file: string
  signerIndex: number
  signatures: readonly Uint8Array[]
  signed: Parameters<Bls['verifyAll']>[0][number][]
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
  return { name: `the manifest of “${name}”`, digests: [genesisDigest(manifest)], signers }
}

/** Signs an approval. Throws `BAD_INPUT` if the key does not belong to a signer of the subject. */
export function signApproval(
  bls: Bls,
  subject: ApprovalSubject,
  { publicKey, secretKey }: { publicKey: Uint8Array; secretKey: Uint8Array },
): Approval {
  signerIndexIn(subject, publicKey)
  const { digests } = subject
  return { approves: [...digests], publicKey, signatures: digests.map((digest) => bls.sign(secretKey, digest)) }
}

/** Returns the JSON content of an approval file. */
export function approvalJson(approval: Approval): object {
  return { schema: 1, ...(toJson(approvalCodec, approval) as object) }
}

/**
 * Reads and verifies the approvals of a subject. `paths` lists files and folders; approvals of
 * other subjects in a folder are skipped, and a signer may appear more than once. Throws
 * `NOT_FOUND`, `BAD_INPUT` or `BAD_ENCODING`, naming the file, if it is missing, is malformed,
 * approves something else, comes from an unknown signer or has an invalid signature.
 */
export async function readApprovals(paths: readonly string[], subject: ApprovalSubject, bls: Bls): Promise<Approvals> {
  const { digests, name } = subject
  const read: UnverifiedApproval[] = []
  for (const path of paths)
    for (const file of await filesAt(path)) {
      const { approves, publicKey, signatures } = await readApproval(file)
      if (approves.map(toHex).join() !== digests.map(toHex).join()) {
        if (file !== path) continue
        throw new MusigError('BAD_INPUT', `${file} approves something other than ${name}; omit this file`)
      }
      const signed = digests.map((message, i) => ({
        message,
        publicKeys: [publicKey],
        signature: signatures[i] ?? new Uint8Array(),
      }))
      read.push({ file, signerIndex: signerIndexIn(subject, publicKey, file), signatures, signed })
    }
  if (!bls.verifyAll(read.flatMap(({ signed }) => signed))) {
    const bad = read.find(({ signed }) => !bls.verifyAll(signed))
    throw new MusigError(
      'BAD_INPUT',
      `the signature in ${bad?.file} is invalid; ask the signer’s operator for a new approval`,
    )
  }
  return new Map(read.map(({ signerIndex, signatures }) => [signerIndex, signatures]))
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

async function readApproval(file: string): Promise<Approval> {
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
