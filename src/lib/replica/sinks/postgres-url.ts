/**
 * Parses a PostgreSQL URL as libpq does. The class `URL` cannot do that: it rejects
 * `postgres://app@/db?host=/run/postgresql`, and reads `+` as a space.
 */
import { decodeUrlPart } from './sink-url.js'

const URL_PARTS = /^postgres(?:ql)?:\/\/(?:([^/?]*)@)?([^/?]*)(?:\/([^?]*))?(?:\?(.*))?$/i
const HOST_AND_PORT = /^(?:\[([^\]]+)\]|([^:[\]]*))(?::(\d*))?$/

/**
 * Returns the parameters that have a value, under libpq's names, or undefined if the text is no
 * such URL. A parameter in the query replaces the same part before it.
 */
export function parsePostgresUrl(text: string): Map<string, string> | undefined {
  const [whole, userInfo = '', address = '', dbname = '', query = ''] = URL_PARTS.exec(text.trim()) ?? []
  // A list of hosts stays whole, so that the caller can say that it is not supported.
  const hostAndPort = address.includes(',') ? [address, address] : HOST_AND_PORT.exec(address)
  if (whole === undefined || !hostAndPort) return undefined
  const [, ipv6, host = ipv6 ?? '', port = ''] = hostAndPort
  const [user, password = ''] = splitAtFirst(userInfo, ':')
  const parameters = new Map(Object.entries({ user, password, host, port, dbname }))
  for (const pair of query.split('&').filter((one) => one !== '')) {
    const [name, value] = splitAtFirst(pair, '=')
    if (value === undefined) return undefined
    // libpq accepts this spelling from JDBC.
    if (pair === 'ssl=true') parameters.set('sslmode', 'require')
    else parameters.set(decodeUrlPart(name), value)
  }
  return new Map([...parameters].flatMap(([name, value]) => (value === '' ? [] : [[name, decodeUrlPart(value)]])))
}

function splitAtFirst(text: string, separator: string): [string, string?] {
  const at = text.indexOf(separator)
  return at < 0 ? [text] : [text.slice(0, at), text.slice(at + 1)]
}
