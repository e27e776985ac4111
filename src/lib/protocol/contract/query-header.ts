/**
 * Query parameters in a header. A browser caches a CORS preflight by its whole URL, so a key or a
 * timeout in the URL would cost a web page a second round trip with each request. The path and the
 * method stay where they are, so that the rules of a proxy still apply.
 */
export const QUERY_HEADER = 'musig-query'
/**
 * Repeats the header's last parameter if that is `echo`. A cache or a service worker that goes by the
 * URL alone would otherwise give every signer's answer to another query, and those would match.
 */
export const ECHO_HEADER = 'musig-echo'
/** The status for a request whose URL announces the header, but which has lost it on the way. */
export const MISSING_QUERY_STATUS = 428

/**
 * Returns the query string that announces the header. Concurrent requests need different slots,
 * because a browser's cache holds a GET back until an earlier one for its URL has a response.
 */
export function slotQuery(slot: number): string {
  return `?slot=${slot}`
}

/** Returns the value of `ECHO_HEADER` for a request with this `QUERY_HEADER`, if any. */
export function echoOf(header: unknown): string | undefined {
  return typeof header === 'string' ? /&echo=(\w{1,32})$/.exec(header)?.[1] : undefined
}

/** Returns the target that a request stands for, or undefined if its header is missing. */
export function fullTarget(target: string, header: unknown): string | undefined {
  const path = /^([^?]*)\?slot=\d+$/.exec(target)?.[1]
  if (path === undefined) return target
  return typeof header === 'string' ? `${path}?${header}` : undefined
}
