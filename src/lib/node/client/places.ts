/**
 * Where signers and peers are, and how connections to them are made: plain on this machine, and
 * elsewhere over TLS to the server that proves the link key that the manifest names.
 */
import { Agent } from 'node:http'
import { MusigError } from '../../base/errors.js'
import { LinkAgent } from '../links/link-tls.js'
import { apiUrl } from '../system/loopback.js'

/** A signer or peer that can be asked. */
export interface Place {
  name: string
  url: URL
  /** Keeps connections for later calls. */
  agent: Agent
  /** Makes a new connection for each call. */
  single: Agent | false
  /** What it wants to see before it answers a read. */
  readToken: string | undefined
}

/** How long a TLS handshake may take. */
const HANDSHAKE_MS = 5_000

/**
 * What connections are made with. `linkKeys`: what signers at `https://` addresses prove, by index.
 */
interface Dialling {
  linkKeys?: readonly (Uint8Array | undefined)[] | undefined
  token?: string | undefined
  /** How many requests a member is given at once. */
  connections: number
}

/** The places of these addresses, by index. Errors: `BAD_INPUT`. */
export function placesOf(
  addresses: readonly string[],
  what: 'signer' | 'peer',
  { linkKeys, token, connections }: Dialling,
): Place[] {
  const kept = { keepAlive: true, maxSockets: connections }
  const plain = new Agent(kept)
  return addresses.map((address, i) => {
    const name = `${what} ${i}`
    const url = apiUrl(address, `the address of ${name}`)
    if (url.protocol !== 'https:') return { name, url, agent: plain, single: false, readToken: undefined }
    const linkKey = linkKeys?.[i]
    if (!linkKey)
      throw new MusigError(
        'BAD_INPUT',
        `${name} is elsewhere (${url.origin}), and no manifest says which key it has there; give the cluster’s manifest`,
      )
    const agentWith = (options: object) => new LinkAgent(url, undefined, linkKey, HANDSHAKE_MS, options)
    return { name, url, agent: agentWith(kept), single: agentWith({}), readToken: token }
  })
}
