/** `musig keys aggregate`: combines BLS public keys into one aggregate public key. */
import { Args, Flags } from '@oclif/core'
import { aggregatePublicKeys } from '../../lib/base/bls/aggregate-keys.js'
import { toHex } from '../../lib/base/bytes.js'
import { MusigError } from '../../lib/base/errors.js'
import { parsePublicKey, parseSignature } from '../../lib/inspect/verification/verify-signature.js'
import { proofDigest } from '../../lib/protocol/model/manifest.js'
import { loadCrypto } from '../../lib/system/crypto/load-crypto.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'

export default class KeysAggregate extends MusigCommand {
  static override summary =
    'Combine BLS public keys into one key that verifies their aggregate signature over a message.'
  static override description =
    'Each key must be a 48-byte BLS12-381 group point other than infinity, and no key may be repeated. An aggregate is safe only if every key has a proof of possession: otherwise one signer can choose a rogue key that cancels out the others and sign for all of them. Pass the proofs with --proof, in the same order as the keys. See docs/reference/command-details.md.'
  static override examples = [
    '<%= config.bin %> keys aggregate 0xb301803f8b… 0xa99a76ed7c…',
    '<%= config.bin %> keys aggregate PK1 PK2 --proof PROOF1 --proof PROOF2 --json',
  ]
  static override strict = false
  static override args = {
    keys: Args.string({ ignoreStdin: true, description: 'The public keys, in hex.', required: true }),
  }
  static override flags = {
    proof: Flags.string({
      description: 'A proof of possession; repeat the flag for each key.',
      multiple: true,
      multipleNonGreedy: true,
      helpValue: 'HEX',
    }),
  }

  async run(): Promise<object> {
    const { argv, flags } = await this.parse(KeysAggregate)
    const { bls } = loadCrypto()
    const keys = argv.map((hex, i) => parsePublicKey(hex, `public key ${i}`))
    keys.forEach((key, i) => {
      if (!bls.isPublicKey(key))
        throw new MusigError(
          'BAD_INPUT',
          `public key ${i} is not a valid group point, or is the point at infinity: ${toHex(key).slice(0, 16)}…`,
        )
      const earlier = keys.findIndex((other) => toHex(other) === toHex(key))
      if (earlier < i)
        throw new MusigError(
          'BAD_INPUT',
          `public key ${i} is the same as public key ${earlier}; list each key only once`,
        )
    })
    const proofs = flags.proof?.map((hex, i) => parseSignature(hex, `proof ${i}`))
    if (proofs && proofs.length !== keys.length)
      throw new MusigError(
        'BAD_INPUT',
        `${proofs.length} proofs for ${keys.length} keys; give one for each, in the same order`,
      )
    proofs?.forEach((proof, i) => {
      const key = keys[i] as Uint8Array
      if (!bls.verify([{ message: proofDigest(key), publicKeys: [key] }], proof))
        throw new MusigError('CHECK_FAILED', `the proof of possession of public key ${i} is invalid`)
    })
    const sum = aggregatePublicKeys(keys)
    if (!sum) throw new MusigError('BAD_INPUT', 'the keys cancel each other out: one of them is a rogue key')
    if (!proofs)
      this.warn(
        'the aggregate is safe only if the proof of possession of every key was checked; give them with --proof',
      )
    if (!this.jsonEnabled()) this.log(toHex(sum))
    return { aggregate: toHex(sum), publicKeys: keys.map(toHex), proofsChecked: proofs !== undefined }
  }
}
