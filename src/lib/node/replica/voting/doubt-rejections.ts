/**
 * A signer whose time is in doubt must not reject a transaction because of the time, since other
 * signers may accept it (protocol/clocks.md, CLOCK-9). It reports itself as busy instead, which
 * makes the clients of all releases try another signer.
 */
import { SKEW_WARNING_MS, skewText } from '../../../base/time.js'
import { isReconfiguration } from '../../../protocol/model/dependency-keys.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import { maxLifetimeSeconds } from '../../../protocol/model/retention.js'
import type { Transaction } from '../../../protocol/model/transaction.js'
import type { Reply } from '../driver.js'
import type { ClockExchange } from './clock-exchange.js'

type TimeRules = Pick<Manifest, 'timeBoundMs' | 'retentionSeconds'>
type Clock = Pick<ClockExchange, 'read' | 'protocolTimeMs'>

/** Returns the replies to these transactions, with doubtful rejections replaced. */
export function doubtRejections(
  replies: Reply[],
  transactions: readonly Transaction[],
  manifest: TimeRules,
  clock: Clock,
): Reply[] {
  const doubt = describeDoubt(manifest, clock)
  if (doubt === undefined) return replies
  const time = Math.floor(clock.protocolTimeMs / 1000)
  return replies.map((reply, index) => {
    const transaction = transactions[index]
    if (reply.status !== 'rejected' || !transaction || !dependsOnTime(transaction, manifest, time)) return reply
    return {
      ...reply,
      status: 'busy',
      reason: `${doubt}, and by that clock it would reject this one (${reply.reason}); submit to another signer`,
    }
  })
}

function describeDoubt({ timeBoundMs }: TimeRules, clock: Clock): string | undefined {
  const { isConfirmed, ownSkewMs } = clock.read()
  if (timeBoundMs !== undefined)
    return isConfirmed ? undefined : 'this signer’s clock is not confirmed by the other signers yet'
  // Signers of earlier releases confirm nothing, so only a measured difference counts here.
  const isWrong = isConfirmed && Math.abs(ownSkewMs) >= SKEW_WARNING_MS
  return isWrong ? `this signer’s clock is ${skewText(ownSkewMs)} cluster time` : undefined
}

/** Whether a rule about time may be what rejects a transaction at a Unix time in seconds. */
function dependsOnTime({ deps, expiry }: Transaction, { retentionSeconds }: TimeRules, time: number): boolean {
  if (expiry !== null && expiry < time) return true
  if (retentionSeconds === undefined) return false
  return expiry === null ? isReconfiguration(deps) : expiry > time + maxLifetimeSeconds(retentionSeconds)
}
