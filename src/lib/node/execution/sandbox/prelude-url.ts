/**
 * The part of the prelude of `quickjs2` that provides `URL` and `URLSearchParams`, as the URL
 * Standard defines them. The host's parser cannot serve, because it changes with Node. Like the rest
 * of the prelude, it must never change.
 */

const ENCODING = String.raw`
const ESCAPED = {
  opaque: /[^ -~]/gu,
  fragment: /[^!-~]|["<>\x60]/gu,
  query: /[^!-~]|["#<>]/gu,
  specialQuery: /[^!-~]|["#<>']/gu,
  path: /[^!-~]|["#<>?^\x60{}]/gu,
  user: /[^!-~]|["#<>?\x60{}\/:;=@[\\\]^|]/gu,
  form: /[^\w*. -]/gu,
}
const textIn = (value) => ''.concat(value).toWellFormed()
const encode = (text, escaped) =>
  text?.replace(escaped, (character) => toUtf8(character).toHex().toUpperCase().replace(/../g, '%$&'))
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })
const decode = (text) =>
  text.replace(/(?:%[0-9a-f]{2})+/gi, (bytes) => decoder.decode(Uint8Array.fromHex(bytes.replaceAll('%', ''))))`

/** Each function returns undefined for an invalid host. */
const HOSTS = String.raw`
function parseIpv4(labels) {
  const numbers = labels.map((label) =>
    /^0x[0-9a-f]*$/.test(label) ? parseInt('0' + label.slice(2), 16)
    : /^0[0-7]*$/.test(label) ? parseInt(label, 8)
    : /^[1-9]\d*$/.test(label) ? Number(label) : NaN)
  const last = numbers.pop()
  if (numbers.length > 3 || !numbers.every((number) => number < 256) || !(last < 256 ** (4 - numbers.length))) return
  const address = numbers.reduce((sum, number, i) => sum + number * 256 ** (3 - i), last)
  return [24, 16, 8, 0].map((shift) => (address >>> shift) & 255).join('.')
}
function parseIpv6(text) {
  const halves = text
    .replace(/:((?:(?:0|[1-9]\d{0,2})\.){3}(?:0|[1-9]\d{0,2}))$/, (whole, dotted) => {
      const bytes = dotted.split('.').map(Number)
      return bytes.some((byte) => byte > 255) ? whole : Uint8Array.from(bytes).toHex().replace(/..../g, ':$&')
    })
    .split('::').map((half) => half === '' ? [] : half.split(':'))
  const given = halves.flat(), missing = 8 - given.length
  if (halves.length > 2 || (halves.length === 2 ? missing < 1 : missing !== 0)) return
  if (!given.every((piece) => /^[0-9a-f]{1,4}$/i.test(piece))) return
  const pieces = [...halves[0], ...Array(missing).fill('0'), ...(halves[1] ?? [])]
  const whole = ':' + pieces.map((piece) => parseInt(piece, 16).toString(16)).join(':') + ':'
  const zeros = (whole.match(/(?::0){2,}:/g) ?? []).reduce((a, b) => b.length > a.length ? b : a, '')
  return '[' + (zeros ? whole.replace(zeros, '::') : whole).replace(/^:(?!:)|(?<!:):$/g, '') + ']'
}
function parseHost(text, isSpecial) {
  if (text.startsWith('[')) return text.endsWith(']') ? parseIpv6(text.slice(1, -1)) : undefined
  if (!isSpecial) return /[\0 #\/:<>?@[\\\]^|]/.test(text) ? undefined : encode(text, ESCAPED.opaque)
  const domain = decode(text)
  if (domain === '' || /[\0- #%\/:?@[\\\]^|\x7f\ufffd]|[<>](?![^\0-\x7f])/.test(domain)) return
  if (/[^\0-\x7f]|(^|\.)xn--/i.test(domain))
    unsupported('URL does not support international domain names in the sandbox; reject text outside ASCII and xn-- first')
  const host = domain.toLowerCase(), labels = host.replace(/\.$/, '').split('.')
  return /^(\d+|0x[0-9a-f]*)$/.test(labels.at(-1)) ? parseIpv4(labels) : host
}`

/** A parsed URL has a list of segments as its path, or a string if the path is opaque. */
const PARSER = String.raw`
const PORTS = { __proto__: null, ftp: '21', file: '', http: '80', https: '443', ws: '80', wss: '443' }
const withoutBreaks = (text) => text.replace(/[\t\n\r]/g, '')
const encodeQuery = (text, { scheme }) => encode(text, scheme in PORTS ? ESCAPED.specialQuery : ESCAPED.query)
function setAuthority(url, text) {
  if (url.scheme === 'file') {
    const host = text && parseHost(text, true)
    url.host = host === 'localhost' ? '' : host
    return host !== undefined
  }
  const at = text.lastIndexOf('@')
  const [, username, password = ''] = /^([^:]*)(?::(.*))?$/s.exec(text.slice(0, at < 0 ? 0 : at))
  const [, host, port] = /^(\[[^\]]*\]|[^:]*)(?::(\d*))?$/.exec(text.slice(at + 1)) ?? []
  if (host === undefined || (host === '' && text !== '') || port > 65535) return false
  url.username = encode(username, ESCAPED.user)
  url.password = encode(password, ESCAPED.user)
  url.host = parseHost(host, url.scheme in PORTS)
  url.port = !port || String(+port) === PORTS[url.scheme] ? '' : String(+port)
  return url.host !== undefined
}
function withForwardSlashes(text, scheme) {
  if (scheme === 'file' && /(^|[\/\\])[a-z][:|]([\/\\]|$)/i.test(text))
    unsupported('URL does not support drive letters in the sandbox')
  return scheme in PORTS ? text.replaceAll('\\', '/') : text
}
function appendSegments({ scheme, path }, text) {
  if (text === '' && !(scheme in PORTS)) return
  const segments = encode(text, ESCAPED.path).replace(/^\//, '').split('/')
  segments.forEach((segment, i) => {
    const dots = segment.replace(/%2e/gi, '.')
    if (dots === '..') path.pop()
    if (dots !== '.' && dots !== '..') path.push(segment)
    else if (i === segments.length - 1) path.push('')
  })
}
function parseUrl(text, base) {
  let [, given, rest, query, fragment] = /^(?:([a-z][a-z0-9+.-]*):)?([^?#]*)(?:\?([^#]*))?(?:#(.*))?$/is
    .exec(withoutBreaks(text).replace(/^[\0- ]+|(?<![\0- ])[\0- ]+$/g, ''))
  const scheme = given?.toLowerCase() ?? base?.scheme, isSpecial = scheme in PORTS
  if (scheme === undefined) return
  const isRelative = given === undefined || (isSpecial && scheme === base?.scheme)
  if (isRelative && typeof base.path === 'string' && (rest !== '' || query !== undefined || fragment === undefined)) return
  const url = { scheme, username: '', password: '', host: scheme === 'file' ? '' : undefined, port: '', path: [] }
  const needsHost = isSpecial && scheme !== 'file'
  rest = withForwardSlashes(rest, scheme)
  if (rest.startsWith('//') || (needsHost && !isRelative)) {
    const [, authority, path] = (needsHost ? /^\/*([^/]*)(.*)$/s : /^\/\/([^/]*)(.*)$/s).exec(rest)
    if (!setAuthority(url, authority)) return
    appendSegments(url, path)
  } else if (isRelative) {
    for (const name of ['username', 'password', 'host', 'port']) url[name] = base[name]
    if (!rest.startsWith('/')) url.path = base.path.slice(0, rest === '' ? undefined : -1)
    if (rest === '') query ??= base.query
    else appendSegments(url, rest)
  } else if (isSpecial || rest.startsWith('/')) appendSegments(url, rest)
  else url.path = encode(rest, ESCAPED.opaque).replace(/ $/, '%20')
  url.query = encodeQuery(query, url)
  url.fragment = encode(fragment, ESCAPED.fragment)
  return url
}
function parseWithBase(text, base) {
  text = textIn(text)
  if (base === undefined) return parseUrl(text)
  base = parseUrl(textIn(base))
  return base && parseUrl(text, base)
}
function requireUrl(text, base) {
  const url = parseWithBase(text, base)
  if (url) return url
  throw Object.assign(new TypeError('Invalid URL'), { code: 'ERR_INVALID_URL' })
}
const prefixed = (prefix, text) => text === undefined ? '' : prefix + text
const hostOf = ({ host = '', port }) => host + (port && ':' + port)
const pathOf = ({ path }) => typeof path === 'string' ? path : path.map((segment) => '/' + segment).join('')
function serialize(url) {
  const user = url.username + (url.password && ':' + url.password), path = pathOf(url)
  const authority = url.host === undefined ? (path.startsWith('//') ? '/.' : '') : '//' + (user && user + '@') + hostOf(url)
  return url.scheme + ':' + authority + path + prefixed('?', url.query) + prefixed('#', url.fragment)
}
function originOf(url) {
  if (PORTS[url.scheme]) return url.scheme + '://' + hostOf(url)
  const inner = url.scheme === 'blob' && parseUrl(pathOf(url))
  return inner && inner.scheme.startsWith('http') ? originOf(inner) : 'null'
}`

/** `follow` gives parameters the query of a URL, and a function that writes their changes back. */
const CLASSES = String.raw`
const parseForm = (text) => text.replaceAll('+', ' ').split('&').filter((pair) => pair !== '')
  .map((pair) => /^([^=]*)=?(.*)$/s.exec(pair).slice(1).map(decode))
function matcher(name, value) {
  name = textIn(name)
  if (value !== undefined) value = textIn(value)
  return (pair) => pair[0] === name && (value === undefined || pair[1] === value)
}
let follow
class URLSearchParams {
  #pairs
  #onChange
  static { follow = (params, query = '', onChange = params.#onChange) => { params.#pairs = parseForm(query); params.#onChange = onChange } }
  constructor(init = '') {
    if (Object(init) !== init) this.#pairs = parseForm(textIn(init).replace(/^\?/, ''))
    else this.#pairs = [...(init[Symbol.iterator] == null ? Object.entries(init) : init)].map((pair) => {
      if (Object(pair) !== pair || (pair = [...pair]).length !== 2) throw new TypeError('each pair must have the form [name, value]')
      return pair.map(textIn)
    })
  }
  #change(pairs) { this.#pairs = pairs; this.#onChange?.(this.toString()) }
  get size() { return this.#pairs.length }
  append(name, value) { this.#pairs.push([textIn(name), textIn(value)]); this.#change(this.#pairs) }
  delete(name, value = undefined) { const matches = matcher(name, value); this.#change(this.#pairs.filter((pair) => !matches(pair))) }
  get(name) { return this.#pairs.find(matcher(name))?.[1] ?? null }
  getAll(name) { return this.#pairs.filter(matcher(name)).map((pair) => pair[1]) }
  has(name, value = undefined) { return this.#pairs.some(matcher(name, value)) }
  set(name, value) {
    const added = [textIn(name), textIn(value)], first = this.#pairs.findIndex(matcher(added[0]))
    const others = this.#pairs.filter((pair) => pair[0] !== added[0])
    this.#change(others.toSpliced(first < 0 ? others.length : first, 0, added))
  }
  sort() { this.#change(this.#pairs.toSorted(([a], [b]) => a < b ? -1 : a > b ? 1 : 0)) }
  *entries() { for (let i = 0; i < this.#pairs.length; i++) yield [...this.#pairs[i]] }
  *keys() { for (const [name] of this.entries()) yield name }
  *values() { for (const [, value] of this.entries()) yield value }
  forEach(callback, self = undefined) { for (const [name, value] of this.entries()) apply(callback, self, [value, name, this]) }
  [Symbol.iterator]() { return this.entries() }
  toString() { return this.#pairs.map((pair) => pair.map((text) => encode(text, ESCAPED.form)).join('=')).join('&').replaceAll(' ', '+') }
}
class URL {
  #url
  #params
  constructor(text, base = undefined) { this.#url = requireUrl(text, base) }
  static canParse(text, base = undefined) { return parseWithBase(text, base) !== undefined }
  static parse(text, base = undefined) { return URL.canParse(text, base) ? new URL(text, base) : null }
  get href() { return serialize(this.#url) }
  set href(text) { this.#url = requireUrl(text); if (this.#params) follow(this.#params, this.#url.query) }
  get origin() { return originOf(this.#url) }
  get protocol() { return this.#url.scheme + ':' }
  get username() { return this.#url.username }
  get password() { return this.#url.password }
  get host() { return hostOf(this.#url) }
  get hostname() { return this.#url.host ?? '' }
  get port() { return this.#url.port }
  get pathname() { return pathOf(this.#url) }
  set pathname(text) {
    const url = this.#url
    if (typeof url.path === 'string') return
    text = withForwardSlashes(withoutBreaks(textIn(text)), url.scheme)
    url.path = []
    appendSegments(url, text === '' && url.host === undefined ? '/' : text)
  }
  get search() { return prefixed('?', this.#url.query || undefined) }
  set search(text) {
    text = textIn(text)
    this.#url.query = text === '' ? undefined : encodeQuery(withoutBreaks(text.replace(/^\?/, '')), this.#url)
    if (this.#params) follow(this.#params, this.#url.query)
  }
  get searchParams() {
    if (!this.#params) follow(this.#params = new URLSearchParams(), this.#url.query, (query) => { this.#url.query = query || undefined })
    return this.#params
  }
  get hash() { return prefixed('#', this.#url.fragment || undefined) }
  set hash(text) {
    text = textIn(text)
    this.#url.fragment = text === '' ? undefined : encode(withoutBreaks(text.replace(/^#/, '')), ESCAPED.fragment)
  }
  toString() { return serialize(this.#url) }
  toJSON() { return serialize(this.#url) }
}
for (const name of ['protocol', 'username', 'password', 'host', 'hostname', 'port'])
  defineProperty(URL.prototype, name, { set() { unsupported('the ' + name + ' of a URL is read-only in the sandbox; create another URL') } })
for (const name of ['entries', 'keys', 'values']) provide(URLSearchParams.prototype[name].prototype, { return: undefined })
provideClass(URL)
provideClass(URLSearchParams)`

export const URLS = `\n{${ENCODING}${HOSTS}${PARSER}${CLASSES}\n}`
