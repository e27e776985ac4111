/**
 * The code of a signing thread. It handles a BLS request as soon as it arrives, and verifies client
 * signatures in between.
 */
import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import { parentPort } from 'node:worker_threads'
import { PUBLIC_KEY_BYTES } from '../../base/bls/input-validation.js'
import { toHex } from '../../base/bytes.js'
import { dropOldest, getOrAdd } from '../../base/collections.js'
import { unreachable } from '../../base/errors.js'
import { LIMITS } from '../../protocol/model/protocol-limits.js'
import { blst, uncompressed } from '../../system/crypto/blst-backend.js'
import { nodeEd25519 } from '../../system/crypto/ed25519.js'
import { createSerialQueue } from '../../system/serial-queue.js'

/** Each array must own its buffer, because posting a subarray copies the whole buffer. */
export type SigningRequest =
  | { type: 'sign'; secretKey: Uint8Array; message: Uint8Array }
  /** The public keys of each part are concatenated. */
  | { type: 'verify'; parts: readonly { message: Uint8Array; publicKeys: Uint8Array }[]; signature: Uint8Array }
  /** The concatenated public key, message and signature of each transaction. */
  | { type: 'verify-clients'; signatures: Uint8Array }

/** `uncompressed` is the same signature in a form that the main thread decodes much faster. */
export type SigningResponse =
  | { type: 'signed'; signature: Uint8Array; uncompressed: Uint8Array }
  | { type: 'verified'; holds: boolean }
  | { type: 'clients-verified'; hold: boolean[] }

export type WorkerInput = { task: number; request: SigningRequest }
export type WorkerOutput = 'ready' | { task: number; response: SigningResponse }

const CLIENT_SIGNATURE_BYTES = 128
/** A BLS request waits for at most this many client signatures. */
const CLIENT_SIGNATURES_PER_TURN = 8

/** One array for each public key, because the backend caches a decoded key with its array. */
const publicKeys = new Map<string, Uint8Array>()
const inOrder = createSerialQueue()

function split(bytes: Uint8Array, size: number): Uint8Array[] {
  return Array.from({ length: bytes.length / size }, (_, i) => bytes.subarray(i * size, (i + 1) * size))
}

function splitPublicKeys(bytes: Uint8Array): Uint8Array[] {
  const keys = split(bytes, PUBLIC_KEY_BYTES).map((key) => getOrAdd(publicKeys, toHex(key), () => key.slice()))
  dropOldest(publicKeys, 2 * LIMITS.signers)
  return keys
}

async function verifyClients(signatures: Uint8Array): Promise<SigningResponse> {
  const hold: boolean[] = []
  for (const one of split(signatures, CLIENT_SIGNATURE_BYTES)) {
    hold.push(nodeEd25519.verify(one.subarray(0, 32), one.subarray(32, 64), one.subarray(64)))
    if (hold.length % CLIENT_SIGNATURES_PER_TURN === 0) await yieldToEventLoop()
  }
  return { type: 'clients-verified', hold }
}

async function handleRequest(request: SigningRequest): Promise<SigningResponse> {
  switch (request.type) {
    case 'sign': {
      const signature = blst.sign(request.secretKey, request.message)
      return { type: 'signed', signature, uncompressed: uncompressed(signature) }
    }
    case 'verify': {
      const parts = request.parts.map((part) => ({ ...part, publicKeys: splitPublicKeys(part.publicKeys) }))
      return { type: 'verified', holds: blst.verify(parts, request.signature) }
    }
    case 'verify-clients':
      return inOrder(() => verifyClients(request.signatures))
    default:
      return unreachable(request)
  }
}

const post = (output: WorkerOutput) => parentPort?.postMessage(output)

// A rejection ends the thread, and the pool then does its tasks on the main thread.
parentPort?.on('message', async ({ task, request }: WorkerInput) =>
  post({ task, response: await handleRequest(request) }),
)
post('ready')
