/** `musig verify pop`: verifies a proof of possession offline. */
import { Flags } from '@oclif/core'
import { toHex } from '../../lib/base/bytes.js'
import { MusigError } from '../../lib/base/errors.js'
import { parsePublicKey, parseSignature } from '../../lib/inspect/verification/verify-signature.js'
import { checkPublicKey, readPublicKey } from '../../lib/node/keys/keyring.js'
import { proofDigest } from '../../lib/protocol/model/manifest.js'
import { loadCrypto } from '../../lib/system/crypto/load-crypto.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { fileArg } from '../../lib/tools/cli/path-flags.js'
import { nameOf, readJsonInput } from '../../lib/tools/cli/read-input.js'

export default class VerifyPop extends MusigCommand {
  static override summary =
    'Verify a proof of possession, which shows that its author has the secret key of a BLS public key.'
  static override description =
    'Give --pubkey and --proof, or the document that “musig keys prove --json” or “musig keys export” prints. For a document, the signed link key is verified too. See docs/reference/command-details.md.'
  static override examples = [
    '<%= config.bin %> verify pop alice.pub.json',
    '<%= config.bin %> verify pop --pubkey 0xb301803f8b… --proof 0x8f1c…',
    '<%= config.bin %> keys prove alice --json | <%= config.bin %> verify pop -',
  ]
  static override args = { file: fileArg({ description: 'A signer’s public key file, - for stdin.' }) }
  static override flags = {
    pubkey: Flags.string({ description: 'The public key in hex.', dependsOn: ['proof'], helpValue: 'HEX' }),
    proof: Flags.string({ description: 'The proof in hex.', dependsOn: ['pubkey'], helpValue: 'HEX' }),
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(VerifyPop)
    const { publicKey, reason } =
      args.file === undefined ? checkFlags(flags.pubkey, flags.proof) : await checkFile(args.file, flags.pubkey)
    const valid = reason === undefined
    if (!valid) this.markCheckFailed()
    if (!this.jsonEnabled())
      this.log(
        valid ? `Valid: the author of the proof has the secret key of ${toHex(publicKey)}` : `INVALID: ${reason}`,
      )
    return { valid, publicKey: toHex(publicKey), ...(valid ? {} : { reason }) }
  }
}

interface PossessionCheck {
  publicKey: Uint8Array
  reason: string | undefined
}

function checkFlags(pubkey: string | undefined, proofHex: string | undefined): PossessionCheck {
  if (pubkey === undefined || proofHex === undefined)
    throw new MusigError('BAD_INPUT', 'nothing to verify; give --pubkey and --proof, or a file')
  const { bls } = loadCrypto()
  const publicKey = parsePublicKey(pubkey)
  const proof = parseSignature(proofHex, 'the proof')
  if (!bls.isPublicKey(publicKey))
    return { publicKey, reason: 'the public key is not a point of the group, or is the point at infinity' }
  const isValid = bls.verify([{ message: proofDigest(publicKey), publicKeys: [publicKey] }], proof)
  return { publicKey, reason: isValid ? undefined : 'the proof of possession does not hold' }
}

async function checkFile(file: string, pubkey: string | undefined): Promise<PossessionCheck> {
  if (pubkey !== undefined) throw new MusigError('BAD_INPUT', 'give either a file or --pubkey and --proof, not both')
  const publicKeyFile = readPublicKey(await readJsonInput(file), nameOf(file))
  if (publicKeyFile.kind !== 'signer')
    throw new MusigError('BAD_INPUT', `${file} is a client’s public key; only signers prove possession`)
  return { publicKey: publicKeyFile.publicKey, reason: checkPublicKey(loadCrypto(), publicKeyFile) }
}
