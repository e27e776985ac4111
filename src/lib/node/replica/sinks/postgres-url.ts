/**
 * Parses a PostgreSQL URL as libpq does. The class `URL` cannot do that: it rejects
 * `postgres://app@/db?host=/run/postgresql`, and reads `+` as a space.
 *
 * `pg-connection-string` is built on that class, so it reads the password `12?x=y` as a port and a
 * query, and would connect to a host named after the user. It also opens the files that the URL
 * names, which fails for `sslrootcert=system` and for a deployment that is written for another machine.
 */
import { decodeUrlPart } from './sink-url.js'

/** Each supported parameter, with its supported values if those are limited. */
export const PARAMETERS = new Map<string, readonly string[] | undefined>([
  ...['host', 'port', 'dbname', 'user', 'password', 'application_name', 'options', 'connect_timeout'].map(anyValue),
  ...['sslmode', 'sslrootcert', 'sslcert', 'sslkey', 'sslpassword'].map(anyValue),
  ['channel_binding', ['disable', 'prefer', 'require']],
  // These values ask for what the sink does anyway.
  ['client_encoding', ['UTF8', 'utf8', 'UTF-8', 'utf-8']],
  ['gssencmode', ['disable']],
  ['target_session_attrs', ['any']],
])
/** The parameters whose values are paths. */
export const FILE_PARAMETERS = ['sslrootcert', 'sslcert', 'sslkey'] as const

const URL_PARTS = /^postgres(?:ql)?:\/\/(?:([^/?]*)@)?([^/?]*)(?:\/([^?]*))?(?:\?(.*))?$/i
/** The same parts, if the first `?` comes between a `:` and the first `@`. */
const PARTS_WITH_QUESTION_MARK =
  /^postgres(?:ql)?:\/\/([^/?@:]*:[^/?@]*\?[^/@]*(?:@[^/?]*)?)@([^/?]*)(?:\/([^?]*))?(?:\?(.*))?$/i
const HOST_AND_PORT = /^(?:\[([^\]]+)\]|([^:[\]]*))(?::(\d*))?$/

/**
 * Returns the parameters that have a value, under libpq's names, or undefined if the text is no
 * such URL. A parameter in the query replaces the same part before it.
 */
export function parsePostgresUrl(text: string): Map<string, string> | undefined {
  const [whole, userInfo = '', address = '', dbname = '', query = ''] = splitUrl(text) ?? []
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

/** Returns the URL with other values for those of its query's parameters that are in `values`. */
export function withParameters(text: string, values: ReadonlyMap<string, string>): string {
  const [url = text, , , , query = ''] = splitUrl(text) ?? []
  const pairs = query.split('&').map((pair) => {
    const [name] = splitAtFirst(pair, '=')
    const value = values.get(decodeUrlPart(name))
    return value === undefined ? pair : `${name}=${encodeURIComponent(value).replaceAll('%2F', '/')}`
  })
  return url.slice(0, url.length - query.length) + pairs.join('&')
}

/**
 * Returns the URL, its user with the password, its address, its database and its query. For libpq,
 * all before the first `@` is the user and the password, even a `?`. But in
 * `postgres://db:5432?user=app@corp`, that reading would send the text to the host `corp`.
 */
function splitUrl(text: string): RegExpExecArray | null {
  const parts = URL_PARTS.exec(text.trim())
  const [, , address = '', , query = ''] = parts ?? []
  const [beforeAt] = splitAtFirst(query, '@')
  if (HOST_AND_PORT.test(address) && beforeAt.split('&').some(isParameter)) return parts
  return PARTS_WITH_QUESTION_MARK.exec(text.trim()) ?? parts
}

function isParameter(pair: string): boolean {
  const [name, value] = splitAtFirst(pair, '=')
  return value !== undefined && (name === 'ssl' || PARAMETERS.has(decodeUrlPart(name)))
}

function anyValue(name: string): [string, undefined] {
  return [name, undefined]
}

function splitAtFirst(text: string, separator: string): [string, string?] {
  const at = text.indexOf(separator)
  return at < 0 ? [text] : [text.slice(0, at), text.slice(at + 1)]
}
