/** The fields of a transaction, and their encoding (protocol/batches.md). */
import { isAscending, utf8 } from '../../base/bytes.js'
import { throwUnexpectedItem } from '../../base/cbor-reader.js'
import type { CborWriter } from '../../base/cbor-writer.js'
import { bytes, checked, type Decoded, list, nullable, object, rejectValue, text, uint } from '../../base/codec.js'
import { isNfc } from '../../base/nfc.js'
import { EPOCH_KEY, isReconfiguration } from './dependency-keys.js'
import { LIMITS } from './protocol-limits.js'

const key = checked(text(LIMITS.keyBytes, 1), (value, path) => {
  if (!isNfc(value)) rejectValue(path, 'a dependency key that is not in NFC')
})

/** A transaction's dependency keys, which must be unique and sorted by their UTF-8 bytes. */
export const dependencyKeys = checked(list(key, LIMITS.keysPerTransaction), (keys, path) => {
  if (!isAscending(keys)) rejectValue(path, 'dependency keys are not sorted and unique')
  if (keys.includes(EPOCH_KEY) && !isReconfiguration(keys)) rejectValue(path, `${EPOCH_KEY} beside other keys`)
})

const unsignedFields = {
  /**
   * The keys of the state that the transaction accesses. Transactions that share a key conflict and
   * are ordered relative to each other. A transaction without keys conflicts only with
   * reconfigurations.
   */
  deps: dependencyKeys,
  /** The input of the state machine. */
  payload: bytes({ max: LIMITS.payloadBytes }),
  /** The client's Ed25519 public key. Some state machines require it. */
  client: nullable(bytes(32)),
  /** Arbitrary bytes that distinguish this transaction from otherwise identical ones. */
  nonce: bytes({ min: 1, max: 32 }),
  /** The time after which the transaction is no longer executed, in Unix seconds. */
  expiry: nullable(uint(2 ** 40)),
}
const fields = { ...unsignedFields, signature: nullable(bytes(64)) }
const [unsigned, signed] = [object(unsignedFields), object(fields)]

export const UNSIGNED_FIELD_COUNT = Object.keys(unsignedFields).length

const nameOf = (name: keyof typeof fields): Uint8Array => Uint8Array.of(0x60 + name.length, ...utf8(name))
const [DEPS, NONCE, CLIENT] = [nameOf('deps'), nameOf('nonce'), nameOf('client')]
const [EXPIRY, PAYLOAD, SIGNATURE] = [nameOf('expiry'), nameOf('payload'), nameOf('signature')]

/** The encoding of the fields that a transaction's id covers. */
export const unsignedTransactionCodec: typeof unsigned = {
  ...unsigned,
  write(transaction, to) {
    to.map(UNSIGNED_FIELD_COUNT)
    writeUnsignedFields(transaction, to)
  },
}

/** The fields are spelled out for CBOR, because V8 cannot specialize the loop of all objects. */
export const transactionCodec: typeof signed = {
  ...signed,
  write(transaction, to) {
    to.map(UNSIGNED_FIELD_COUNT + 1)
    writeUnsignedFields(transaction, to)
    to.raw(SIGNATURE)
    fields.signature.write(transaction.signature, to)
  },
  read(from) {
    if (from.map() !== UNSIGNED_FIELD_COUNT + 1) throwUnexpectedItem()
    from.expect(DEPS)
    const deps = fields.deps.read(from)
    from.expect(NONCE)
    const nonce = fields.nonce.read(from)
    from.expect(CLIENT)
    const client = fields.client.read(from)
    from.expect(EXPIRY)
    const expiry = fields.expiry.read(from)
    from.expect(PAYLOAD)
    const payload = fields.payload.read(from)
    from.expect(SIGNATURE)
    const signature = fields.signature.read(from)
    return { deps, nonce, client, expiry, payload, signature }
  },
}

function writeUnsignedFields({ deps, nonce, client, expiry, payload }: Decoded<typeof unsigned>, to: CborWriter): void {
  to.raw(DEPS)
  fields.deps.write(deps, to)
  to.raw(NONCE)
  fields.nonce.write(nonce, to)
  to.raw(CLIENT)
  fields.client.write(client, to)
  to.raw(EXPIRY)
  fields.expiry.write(expiry, to)
  to.raw(PAYLOAD)
  fields.payload.write(payload, to)
}
