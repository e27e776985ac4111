/** The encoding of multi-signatures in the test vectors. */
import { bytes, type Codec, list, object } from '../../src/lib/base/codec.js'
import { SIGNATURE_BYTES } from '../../src/lib/bls/input-validation.js'
import type { MultiSignature } from '../../src/lib/bls/multi-signature.js'

const MESSAGE_BYTES = 32
const MAX_ENTRIES = 4096

export const multiSignatureCodec: Codec<MultiSignature> = object({
  entries: list(
    object({ message: bytes(MESSAGE_BYTES), signers: bytes({ min: 1, max: MAX_ENTRIES / 8 }) }),
    MAX_ENTRIES,
  ),
  signature: bytes(SIGNATURE_BYTES),
})
