/**
 * The attack on the time rules (protocol/time.md). The attacker runs on a false clock, so it gives
 * its batches false timestamps, confirms them, and calls honest batches untimely. As a coordinator,
 * it also tries to have the opposite of the votes' verdict decided.
 */
import type { SeededRandom } from '../../base/prng.js'
import type { Event } from '../core/events-and-effects.js'
import { signOrder } from '../model/certificate.js'
import type { Manifest } from '../model/manifest.js'
import { type Attack, type AttackContext, rewriteMessages } from './byzantine-signer.js'

const TEN_YEARS_MS = 10 * 365 * 86_400_000

/** Returns a function that falsifies the wall clock of events, again for each submission. */
export function falseClock({ timeBoundMs = 10_000 }: Manifest, random: SeededRandom): (event: Event) => Event {
  // Errors close to the bound split the votes of the honest signers.
  const drawErrorMs = () =>
    random.pick([-1, 1]) * random.pick([timeBoundMs - random.upTo(20), timeBoundMs + 10, 3 * timeBoundMs, TEN_YEARS_MS])
  let errorMs = drawErrorMs()
  return (event) => {
    if (event.type === 'submit') errorMs = drawErrorMs()
    return 'time' in event && event.time !== undefined ? { ...event, time: event.time + errorMs / 1000 } : event
  }
}

/**
 * Attack strategy: replaces some of its ORDER messages by one with the opposite verdict, or by a
 * fast certificate of votes that do not agree.
 */
export function falseVerdict({ crypto, manifest, linkSecretKey, random }: AttackContext): Attack {
  return rewriteMessages((message) => {
    if (message.type !== 'order' || manifest.timeBoundMs === undefined) return message
    const { epoch, batchId, ballot, value, proof } = message.order
    const choice = random.upTo(3)
    if (choice === 0 && proof.type === 'votes')
      return { type: 'certificate', certificate: { type: 'fast', epoch, batchId, votes: proof.votes } }
    if (choice > 1) return message
    const changed = { ...value, untimely: value.untimely ? undefined : (true as const) }
    return {
      type: 'order',
      order: signOrder(crypto, manifest, linkSecretKey, { batchId, ballot, value: changed, proof }),
    }
  })
}
