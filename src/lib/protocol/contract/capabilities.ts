/**
 * Capabilities: the features that a node lists in a header of every response and of every link. A
 * feature that the previous release lacks gets a name here, and only such a feature is ever asked for.
 */

/** Every supported node has these. Nodes and clients of 0.10.0 still look for each of them. */
export const BASE_CAPABILITIES: readonly string[] = `
  query-fresh query-after list-by-key subscribe-after subscribe-history reconfiguration-v2 status-incremental
  machine-upgrade result-proofs link-proofs partial-values receipt-pages cluster-time list-search subscribe-filter
  watch health-reads unicode-15-keys dry-run auto-deps key-searches ordered-key-searches keyed-rules-4 keyed-rules-5
  keyed-rules-6 keyed-rules-7 keyed-rules-8 query-header tickets watch-queries query-as-user large-messages
  ignore-signer calls watch-pages dry-run-as-account entries`
  .trim()
  .split(/\s+/)

/** The names of the capabilities of this version. */
export const OWN_CAPABILITIES: readonly string[] = [...BASE_CAPABILITIES, 'member-lists']

/** The response header that holds the node's software version. */
export const VERSION_HEADER = 'musig-version'
/** The response header that holds the node's capabilities, separated by commas. */
export const CAPABILITIES_HEADER = 'musig-capabilities'

/** The most names that are read from one response, and the form of a name. */
const MAX_CAPABILITIES = 256
const NAME = /^[a-z][a-z0-9-]{0,63}$/

const OWN_LIST = OWN_CAPABILITIES.join(', ')

/**
 * The header that both ends of a link send in its WebSocket upgrade. With it a signer can report
 * the capabilities of nodes whose API an operator cannot reach.
 */
export const LINK_HEADERS: Readonly<Record<string, string>> = { [CAPABILITIES_HEADER]: OWN_LIST }

/** Returns the headers that a node of this version adds to every response. */
export function capabilityHeaders(version: string): Record<string, string> {
  return { [VERSION_HEADER]: version, [CAPABILITIES_HEADER]: OWN_LIST }
}

/**
 * Returns the capabilities of the node that sent a response, including names that only later
 * versions know. Malformed names are dropped.
 */
export function capabilitiesOf(headers: Readonly<Record<string, unknown>>): readonly string[] {
  const reported = headers[CAPABILITIES_HEADER]
  if (reported === undefined) return []
  if (reported === OWN_LIST) return OWN_CAPABILITIES
  return String(reported)
    .split(',', MAX_CAPABILITIES)
    .map((name) => name.trim())
    .filter((name) => NAME.test(name))
}
