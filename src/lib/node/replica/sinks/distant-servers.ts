/** Lets the drivers of sinks reach a distant server that has several addresses. */
import { getDefaultAutoSelectFamilyAttemptTimeout, setDefaultAutoSelectFamilyAttemptTimeout } from 'node:net'

const ATTEMPT_MS = 2000

/**
 * Node.js abandons each address of a host but the last after less time than a round trip between
 * continents takes. `fetch` and the PostgreSQL driver open their own connections, and have no option
 * for that time, so this raises it for the whole process.
 */
export function allowDistantServers(): void {
  setDefaultAutoSelectFamilyAttemptTimeout(Math.max(ATTEMPT_MS, getDefaultAutoSelectFamilyAttemptTimeout()))
}
