/**
 * The endpoints of signers and peers, and how a client connects to them: by plain HTTP on this
 * machine, and otherwise over TLS to a server that proves the link key in the manifest.
 */
import { Agent } from 'node:http'
import { MusigError } from '../../base/errors.js'
import { LinkAgent } from '../links/link-tls.js'
import { apiUrl } from '../system/address-validation.js'

/** Identifies a node: a signer by its index, or a peer as `{ peer: index }`. */
export type NodeRef = number | { peer: number }

/** The address of a node's API, with the agents that connect to it. */
export interface Endpoint {
  node: NodeRef
  name: string
  /** A signer's BLS public key in hex, if the client's options or files name it. */
  publicKey: string | undefined
  url: URL
  /** The agent that keeps connections alive for later calls. */
  agent: Agent
  /** A second such agent for copies of transactions, which must not queue behind other calls. */
  copyAgent: Agent
  /** The agent that opens a new connection for each call, or false for a plain connection. */
  oneShotAgent: Agent | false
  /** The token to send with reads. Undefined for a local node, which needs none. */
  readToken: string | undefined
}

/** How long a TLS handshake may take. */
const HANDSHAKE_MS = 5_000

/**
 * The options for connecting to nodes. `linkKeys` holds, by index, the keys that signers at
 * `https://` addresses must prove.
 */
interface ConnectionOptions {
  linkKeys?: readonly (Uint8Array | undefined)[] | undefined
  publicKeys?: readonly (string | undefined)[] | undefined
  token?: string | undefined
  /** The maximum number of concurrent requests to one node. */
  connections: number
}

/**
 * Creates an endpoint for each address. Throws `BAD_INPUT` if an address is malformed, or if a
 * remote node has no link key.
 */
export function createEndpoints(
  addresses: readonly string[],
  kind: 'signer' | 'peer',
  { linkKeys, publicKeys, token, connections }: ConnectionOptions,
): Endpoint[] {
  const keepAliveOptions = { keepAlive: true, maxSockets: connections }
  const plain = { agent: new Agent(keepAliveOptions), copyAgent: new Agent({ keepAlive: true }) }
  return addresses.map((address, i) => {
    const name = `${kind} ${i}`
    const url = apiUrl(address, `the address of ${name}`)
    const identity = { node: kind === 'signer' ? i : { peer: i }, name, publicKey: publicKeys?.[i], url }
    if (url.protocol !== 'https:') return { ...identity, ...plain, oneShotAgent: false, readToken: undefined }
    const linkKey = linkKeys?.[i]
    if (!linkKey)
      throw new MusigError(
        'BAD_INPUT',
        `cannot authenticate the remote ${name} (${url.origin}), because its link key is unknown; give the cluster’s manifest`,
      )
    const agentWith = (options: object) => new LinkAgent(url, undefined, linkKey, HANDSHAKE_MS, options)
    return {
      ...identity,
      agent: agentWith(keepAliveOptions),
      copyAgent: agentWith({ keepAlive: true, isBackground: true }),
      oneShotAgent: agentWith({}),
      readToken: token,
    }
  })
}
