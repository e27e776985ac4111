/**
 * A signer process that follows the protocol towards signers, but gives peers false information
 * about its state and snapshots: `byzantine-signer.ts --pack FILE --lie LIE`.
 */
import { parseArgs } from 'node:util'
import { createTransport } from '../../../src/lib/node/links/transport.js'
import { runSigners } from '../../../src/lib/node/signer/run-signers-until-shutdown.js'
import type { IoFactories } from '../../../src/lib/node/signer/running-signer-options.js'
import { readConfigs } from '../../../src/lib/node/signer/signer-config.js'
import { openStore } from '../../../src/lib/node/storage/leveldb-record-store.js'
import { decodeMessage, encodeMessage, type Message, messageCodec } from '../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { stateDigest } from '../../../src/lib/protocol/model/signed-statement-digests.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'

const { values } = parseArgs({ options: { pack: { type: 'string' }, lie: { type: 'string' } } })
const { pack, lie = '' } = values
if (pack === undefined) throw new Error('lying-signer --pack FILE --lie LIE')

const NINES = '99'.repeat(32)

/** Applies the attack strategy to a message for a peer. Returns undefined to drop the message. */
function lied(
  message: Message,
  sign: (digest: Uint8Array) => Uint8Array,
  place: Parameters<typeof stateDigest>[0],
): Message | undefined {
  switch (lie) {
    // A false state with a valid signature. The snapshot itself disproves it, or, if the peer
    // requested only the state, the responses of other signers do.
    case 'state': {
      if (message.type !== 'snapshot' && message.type !== 'state') return message
      const another = { ...message, machineDigest: NINES }
      return { ...another, signature: sign(stateDigest(place, another)) }
    }
    case 'foreign':
      return message.type === 'snapshot' ? { ...message, signature: sign(new Uint8Array(32)) } : message
    case 'receipts':
      return message.type === 'part'
        ? { ...message, bytes: replaced(message.bytes, '"version":1', '"version":9') }
        : message
    case 'body':
      return message.type === 'part'
        ? { ...message, bytes: message.bytes.map((byte, i) => (i === message.bytes.length - 1 ? byte ^ 1 : byte)) }
        : message
    case 'long':
      return message.type === 'snapshot' ? { ...message, machineBytes: LIMITS.snapshotBytes + 1 } : message
    case 'short':
      return message.type === 'part' ? { ...message, bytes: message.bytes.slice(1) } : message
    default:
      throw new Error(`“${lie}” is no lie`)
  }
}

function replaced(bytes: Uint8Array, from: string, to: string): Uint8Array {
  const changed = Buffer.from(bytes)
  const at = changed.indexOf(from)
  if (at >= 0) changed.write(to, at)
  return new Uint8Array(changed)
}

const makers: IoFactories = {
  openStore,
  createTransport(options) {
    const transport = createTransport(options)
    const { manifest, linkSecretKey } = options
    const codec = messageCodec(manifest.clusterId)
    const send = transport.send.bind(transport)
    return Object.assign(transport, {
      send(to: number, frame: Uint8Array) {
        const bent =
          to < manifest.n
            ? undefined
            : lied(decodeMessage(codec, frame), (digest) => nodeEd25519.sign(linkSecretKey, digest), manifest)
        if (to < manifest.n) send(to, frame)
        else if (bent) send(to, encodeMessage(codec, bent))
      },
    })
  },
}

process.umask(0o077)
process.exit(await runSigners({ signers: await readConfigs(pack), makers }))
