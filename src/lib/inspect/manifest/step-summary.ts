/** Summarizes the payload of a reconfiguration, which is CBOR, as fields for people. */
import { fromHex, toHex } from '../../base/bytes.js'
import { fromCbor } from '../../base/codec.js'
import { MusigError, unreachable } from '../../base/errors.js'
import { durationText } from '../../base/time.js'
import { isReconfiguration } from '../../protocol/model/dependency-keys.js'
import { LIMITS } from '../../protocol/model/protocol-limits.js'
import { type ReconfigurationStep, reconfigurationCodec } from '../../protocol/model/reconfiguration.js'

type Summary = { op: string } & Record<string, string | number>

/**
 * Returns undefined unless the transaction has the keys of a reconfiguration, so that no client can
 * pass its own payload off as one.
 */
export function stepSummaryOf(
  keys: readonly string[] | undefined,
  payloadHex: string | undefined,
): Summary | undefined {
  if (!payloadHex || !Array.isArray(keys) || !isReconfiguration(keys)) return undefined
  try {
    const { step, epoch } = fromCbor(reconfigurationCodec, fromHex(payloadHex), LIMITS.payloadBytes, 'change')
    return { ...fieldsOf(step), epoch }
  } catch (error) {
    if (error instanceof MusigError && error.code !== 'INTERNAL') return undefined
    throw error
  }
}

function fieldsOf(step: ReconfigurationStep): Summary {
  switch (step.type) {
    case 'evict':
      return { op: 'evict a signer', 'public key': shortKey(step.publicKey) }
    case 'admit':
      return { op: 'admit a signer', name: step.signer.name }
    case 'replace':
      return { op: 'replace a signer', 'public key': shortKey(step.publicKey), with: step.signer.name }
    case 'renew':
      return { op: 'start a garbage-collection epoch' }
    case 'retention':
      return { op: 'set the retention period', to: durationText(step.seconds) }
    case 'upgrade':
      return { op: 'upgrade the state machine', to: step.machine }
    case 'repair':
      return { op: 'repair the state machine', with: step.machine, 'fatal transactions': step.transactions.length }
    default:
      return unreachable(step)
  }
}

function shortKey(publicKey: Uint8Array): string {
  return `${toHex(publicKey).slice(0, 12)}…`
}
