/** Clients that connect, subscribe, watch and leave, beside one subscriber that stays. */
import { setTimeout as sleep } from 'node:timers/promises'
import { MusigError } from '../../../src/lib/base/errors.js'
import type { Client } from '../../../src/lib/client/client.js'

const VISIT_MS = 1_000
const keys = ['key-0']

export async function visitRepeatedly(connect: () => Client, signal: AbortSignal) {
  const visits = { completed: 0, failed: 0, received: 0 }
  const onFailure = (error: unknown) => {
    if (!(error instanceof MusigError)) throw error
    visits.failed++
  }
  const subscribe = (client: Client) => client.subscribe(() => visits.received++, { keys })
  const resident = connect()
  await subscribe(resident).catch(onFailure)
  while (!signal.aborted) {
    const client = connect()
    await Promise.all([subscribe(client), client.watch(keys, () => {})]).then(() => visits.completed++, onFailure)
    await sleep(VISIT_MS)
    client.close()
  }
  resident.close()
  return visits
}
