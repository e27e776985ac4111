/**
 * The session at a login server, which all tabs of a browser share. Whenever a tab learns who is signed
 * in, it tells the others, and deletes what the browser keeps of anyone else. The next person at a shared
 * computer could otherwise read and act in a tab that was left open, until its ticket expires.
 */
import type { Account } from '../machine/keys.js'
import { type DeviceKeyEntry, deleteDeviceKeys } from './device-key.js'
import { deletePendingSubmits } from './pending-submits.js'

/** The account, or null if there was no session, when a tab asked the login server. */
export interface SessionReport {
  account: Account | null
  askedAtMs: number
}

/** The events at which a user returns to a tab, also with the button Back. */
const RETURN_EVENTS = ['focus', 'visibilitychange', 'pageshow']

/** The package is compiled without the DOM's types. */
const scope = globalThis as Partial<EventTarget> & { location?: unknown; document?: { hidden: boolean } }

/** Outside a browser, the clients of one process can have different sessions. */
function openChannel(path: string): InstanceType<typeof BroadcastChannel> | undefined {
  return scope.location && globalThis.BroadcastChannel ? new BroadcastChannel(`musig:session:${path}`) : undefined
}

export async function announceSession(path: string, report: SessionReport): Promise<void> {
  const channel = openChannel(path)
  channel?.postMessage(report)
  channel?.close()
  await forgetDevices((key) => (key.path ?? path) === path && key.account !== report.account)
}

/** Deletes these keys, and this tab's pending calls of every key that is gone, whichever tab has deleted it. */
export async function forgetDevices(isSignedOut: (key: DeviceKeyEntry) => boolean): Promise<void> {
  // A browser that cannot open the database has no keys, and must still show that nobody is signed in.
  const kept = await deleteDeviceKeys(isSignedOut).catch((): string[] => [])
  deletePendingSubmits((publicKey) => !kept.includes(publicKey))
}

/**
 * Aborts `ended` when another tab finds that the session of `own` has ended. A sign-out can also lead to a
 * page that tells nobody, so this tab also asks when the user returns to it.
 */
export function watchSession(
  path: string,
  own: SessionReport,
  ask: () => Promise<SessionReport>,
): { ended: AbortSignal; stop: () => void } {
  const channel = openChannel(path)
  const ending = new AbortController()
  if (!channel) return { ended: ending.signal, stop() {} }
  let isAsking = false

  async function check(): Promise<void> {
    if (isAsking) return
    isAsking = true
    // An outage of the login server signs nobody out.
    const { account } = await ask().catch(() => own)
    isAsking = false
    if (account !== own.account) ending.abort()
  }

  channel.onmessage = (message) => {
    const { account, askedAtMs } = (message as { data: SessionReport }).data
    if (account === own.account) return
    // An older report may be a slow answer from before this tab's sign-in, or the clock was set back.
    if (askedAtMs >= own.askedAtMs) ending.abort()
    else void check()
  }
  const onReturn = () => scope.document?.hidden || check()
  for (const type of RETURN_EVENTS) scope.addEventListener?.(type, onReturn)
  return {
    ended: ending.signal,
    stop() {
      channel.close()
      for (const type of RETURN_EVENTS) scope.removeEventListener?.(type, onReturn)
    },
  }
}
