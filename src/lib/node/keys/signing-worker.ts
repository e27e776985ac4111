/**
 * The code of the signing thread, which handles requests one at a time. Each key is sent once and
 * is then referred to by its zero-based number.
 */
import { parentPort } from 'node:worker_threads'
import { blst, uncompressed } from '../../crypto/blst-backend.js'
import { nodeEd25519 } from '../../crypto/ed25519.js'

export type SigningRequest =
  | { type: 'key'; key: Uint8Array }
  | { type: 'sign'; secretKey: number; message: Uint8Array }
  | { type: 'verify'; parts: readonly { message: Uint8Array; publicKeys: readonly number[] }[]; signature: Uint8Array }
  /**
   * The concatenated public key, message and signature of each transaction. They are copied into
   * one buffer, because posting a subarray would transfer its whole underlying buffer.
   */
  | { type: 'verify-clients'; signatures: Uint8Array }

/**
 * The response to any request except `key`. `uncompressed` is the same signature in a form that the
 * main thread decodes much faster.
 */
export type SigningResponse =
  | { type: 'signed'; signature: Uint8Array; uncompressed: Uint8Array }
  | { type: 'verified'; holds: boolean }
  | { type: 'clients-verified'; hold: boolean[] }

const CLIENT_SIGNATURE_BYTES = 128

const keys: Uint8Array[] = []
const keyAt = (number: number): Uint8Array => keys[number] ?? new Uint8Array()

function handleRequest(request: Exclude<SigningRequest, { type: 'key' }>): SigningResponse {
  if (request.type === 'sign') {
    const signature = blst.sign(keyAt(request.secretKey), request.message)
    return { type: 'signed', signature, uncompressed: uncompressed(signature) }
  }
  if (request.type === 'verify-clients') return { type: 'clients-verified', hold: verifyClients(request.signatures) }
  const parts = request.parts.map(({ message, publicKeys }) => ({ message, publicKeys: publicKeys.map(keyAt) }))
  return { type: 'verified', holds: blst.verify(parts, request.signature) }
}

function verifyClients(signatures: Uint8Array): boolean[] {
  const hold: boolean[] = []
  for (let at = 0; at < signatures.length; at += CLIENT_SIGNATURE_BYTES) {
    const part = (from: number, to: number) => signatures.subarray(at + from, at + to)
    hold.push(nodeEd25519.verify(part(0, 32), part(32, 64), part(64, CLIENT_SIGNATURE_BYTES)))
  }
  return hold
}

parentPort?.on('message', (request: SigningRequest) => {
  if (request.type === 'key') keys.push(request.key)
  else parentPort?.postMessage(handleRequest(request))
})
