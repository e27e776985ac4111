/** The encoding of multi-signatures in the test vectors. */

import { SIGNATURE_BYTES } from '../../../src/lib/base/bls/input-validation.js'
import type { MultiSignature } from '../../../src/lib/base/bls/multi-signature.js'
import { bytes, type Codec, list, object } from '../../../src/lib/base/codec.js'

const MESSAGE_BYTES = 32
const MAX_ENTRIES = 4096

export const multiSignatureCodec: Codec<MultiSignature> = object({
  entries: list(
    object({ message: bytes(MESSAGE_BYTES), signers: bytes({ min: 1, max: MAX_ENTRIES / 8 }) }),
    MAX_ENTRIES,
  ),
  signature: bytes(SIGNATURE_BYTES),
})
