/**
 * Parses `--sink KIND:TARGET[,OPTION=VALUE…]`. Defines the kinds of sink and their options, and
 * keeps secrets off the command line: a URL with a password must come from a file with mode 0600
 * (`@FILE`). That file is reread whenever the sink is opened, so that a secret can be rotated while
 * the node runs.
 */
import { isAbsolute, resolve } from 'node:path'
import { list, text } from '../../../base/codec.js'
import { MusigError } from '../../../base/errors.js'
import { excerpt } from '../../../base/normalize-user-input.js'
import { readDurationSeconds } from '../../../base/time.js'
import { sleep, systemClock } from '../../../system/clock.js'
import { readPrivateFile } from '../../../system/private-files.js'
import { fileIdentity } from '../../../system/same-file.js'
import { postgresSettings } from './postgres-settings.js'
import { parsePostgresUrl } from './postgres-url.js'
import { decodeUrlPart, type UrlSource } from './sink-url.js'
import { blockedPort, webhookUrl } from './webhook-url.js'

export type SinkSpec = {
  /** The sink's name in the status, metrics and log; unique within a node. */
  name: string
  /** The sink's destination, for display. */
  target: string
} & (
  | { type: 'jsonl'; path: string }
  | { type: 'history'; path: string; baseEverySeconds?: number }
  /** `prefix` is the prefix of the sink's table names. */
  | { type: 'postgres'; url: UrlSource; passwordFile: string | undefined; prefix: string }
  | { type: 'postgres-state'; url: UrlSource; passwordFile: string | undefined; prefix: string }
  /** `plain` allows an `http://` URL of a remote host. */
  | { type: 'webhook'; url: UrlSource; secretFile: string | undefined; plain: boolean }
)

const OPTIONS = {
  jsonl: ['name'],
  history: ['name', 'base-every'],
  postgres: ['name', 'prefix', 'password-file', 'content'],
  webhook: ['name', 'secret-file', 'plain'],
} as const

/** The list of a node's sinks in a JSON file, each written as on the command line. */
export const sinksCodec = list(text(4096, 1), 16)

const FORMS =
  'history:DIR, jsonl:FILE, postgres:URL or webhook:URL, with @FILE instead of a URL that contains a password or token'
const DISK_PATIENCE_MS = 2_000
const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,59}$/
const PREFIX = /^[a-z_][a-z0-9_]{0,39}$/

/** Whether a sink needs every transaction, so that its node must not skip any. */
export const needsHistory = ({ type }: SinkSpec): boolean => type !== 'postgres-state'

/** Parses the sinks of a node. Throws `BAD_INPUT` or `NOT_FOUND`, without quoting any secret. */
export async function readSinks(texts: readonly string[]): Promise<SinkSpec[]> {
  const specs = await Promise.all(texts.map(async (text, i) => readSink(text, defaultName(text, texts.slice(0, i)))))
  const names = specs.map(({ name }) => name)
  const twice = names.find((name, i) => names.indexOf(name) !== i)
  if (twice !== undefined)
    throw new MusigError(
      'BAD_INPUT',
      `two sinks are named “${twice}”; give one of them another name: --sink …,name=NAME`,
    )
  for (const [i, { type, name, target }] of specs.entries()) {
    // Only numbered sinks are checked, so that a node with named sinks starts as in earlier
    // releases.
    const same = specs.slice(0, i).find((other) => other.type === type && other.target === target)
    if (same && name !== type && !hasName(texts[i] ?? '')) throwSameTarget(same.name, name, target)
  }
  return specs
}

/**
 * Returns the name of a sink without a `name` option: its kind, numbered from the second unnamed
 * sink of that kind (`jsonl`, `jsonl-2`). Webhooks are never numbered, because their positions are
 * stored by name, and reordering them would swap the positions. The other kinds keep the position
 * in their target.
 */
function defaultName(text: string, earlier: readonly string[]): string {
  const { kind } = kindOf(text)
  const count = earlier.filter((other) => kindOf(other).kind === kind && !hasName(other)).length
  return count === 0 || kind === 'webhook' ? kind : `${kind}-${count + 1}`
}

function hasName(text: string): boolean {
  const { kind, rest } = kindOf(text)
  return split(rest, kind).options.has('name')
}

/**
 * Validates newly configured sinks. Existing sinks skip this check, so that an unreachable sink
 * does not prevent a node from starting. Throws like `readSinks`, and `BAD_INPUT` if a sink can
 * never be reached or two sinks write to the same file.
 */
export async function checkSinks(texts: readonly string[]): Promise<void> {
  const nameByFile = new Map<string, string>()
  let mayAskDisk = texts.length > 1
  for (const { type, name, target } of await readSinks(texts)) {
    const blocked = type === 'webhook' ? blockedPort(new URL(target)) : undefined
    if (blocked !== undefined) throwBadInput(`the sink “${name}” can never be reached: ${blocked}`)
    if (type !== 'jsonl' && type !== 'history') continue
    // A hung disk must not keep the node from starting, and each call to it occupies a thread.
    const identity: string | undefined = mayAskDisk ? await identityUnlessHung(target) : undefined
    mayAskDisk = identity !== undefined
    const file = identity ?? target
    const earlier = nameByFile.get(file)
    if (earlier !== undefined) throwSameTarget(earlier, name, target)
    nameByFile.set(file, name)
  }
}

function identityUnlessHung(path: string): Promise<string | undefined> {
  const late = sleep(systemClock, DISK_PATIENCE_MS, undefined, true).then(() => undefined)
  return Promise.race([fileIdentity(path), late])
}

/**
 * Makes the paths in sink specifications absolute, so that they work from any folder. `none` means
 * no sinks. Throws like `checkSinks`.
 */
export async function resolveSinkPaths(texts: readonly string[]): Promise<string[]> {
  if (texts.length === 1 && texts[0] === 'none') return []
  await checkSinks(texts)
  return texts.map((text) => {
    const { kind, rest } = kindOf(text)
    const { target, options } = split(rest, kind)
    const resolved =
      kind === 'jsonl' || kind === 'history'
        ? resolve(target)
        : target.startsWith('@')
          ? `@${resolve(target.slice(1))}`
          : kind === 'postgres'
            ? resolveCertificatePaths(target)
            : target
    const resolvedOptions = [...options].map(
      ([name, value]) => `,${name}=${name.endsWith('-file') ? resolve(value) : value}`,
    )
    return `${kind}:${resolved}${resolvedOptions.join('')}`
  })
}

function resolveCertificatePaths(url: string): string {
  return url.replace(/([?&]ssl(?:rootcert|cert|key)=)([^&]+)/g, (whole, start: string, value: string) => {
    const path = decodeUrlPart(value)
    return path === 'system' || isAbsolute(path) ? whole : start + encodeURIComponent(resolve(path))
  })
}

function kindOf(text: string): { kind: keyof typeof OPTIONS; rest: string } {
  // Also accept the standard PostgreSQL URL scheme.
  if (text.startsWith('postgresql://')) return { kind: 'postgres', rest: text }
  const kind = (Object.keys(OPTIONS) as (keyof typeof OPTIONS)[]).find((known) => text.startsWith(`${known}:`))
  return kind
    ? { kind, rest: text.slice(kind.length + 1) }
    : throwBadInput(`“${excerpt(text.split(':', 1)[0] ?? '')}” is not a known kind of sink; use ${FORMS}`)
}

async function readSink(text: string, nameIfOmitted: string): Promise<SinkSpec> {
  const { kind, rest } = kindOf(text)
  const { target, options } = split(rest, kind)
  const name = options.get('name') ?? nameIfOmitted
  if (!NAME.test(name))
    throwBadInput(
      `“${excerpt(name, name.search(/[^\w.-]/))}” is not a valid sink name; use up to 60 letters, digits, “.”, “_” and “-”`,
    )
  if (target === '' && kind !== 'postgres') throwBadInput(`the sink “${kind}:” has no target; use ${FORMS}`)
  switch (kind) {
    case 'jsonl':
      return { type: kind, name, target: resolve(target), path: resolve(target) }
    case 'history': {
      const typed = options.get('base-every')
      const spec = { type: kind, name, target: resolve(target), path: resolve(target) }
      if (typed === undefined) return spec
      const baseEverySeconds = readDurationSeconds(typed)
      if (!baseEverySeconds)
        throwBadInput(`base-every=${excerpt(typed)} is not a duration of at least 1s; give one such as 30d`)
      return { ...spec, baseEverySeconds }
    }
    case 'postgres': {
      const prefix = options.get('prefix') ?? 'musig'
      if (!PREFIX.test(prefix))
        throwBadInput(
          `“${excerpt(prefix, prefix.search(/[^a-z0-9_]/))}” is not a valid table prefix; use up to 40 lower-case letters, digits and “_”`,
        )
      const url = sourceOf(target, kind)
      const passwordFile = options.get('password-file')
      const { host, port, database } = await postgresSettings({ url, passwordFile })
      const content = options.get('content') ?? 'transactions'
      if (content !== 'transactions' && content !== 'state')
        throwBadInput(`a postgres sink has no content “${excerpt(content)}”; use content=transactions or content=state`)
      const type = content === 'state' ? 'postgres-state' : kind
      const tables = `${prefix}_${content === 'state' ? 'state' : '*'}`
      return { type, name, target: `${host}:${port}/${database ?? ''} ${tables}`, url, passwordFile, prefix }
    }
    case 'webhook': {
      const plain = options.get('plain') ?? 'no'
      if (plain !== 'yes' && plain !== 'no') throwBadInput('plain= is neither yes nor no')
      const url = sourceOf(target, kind)
      // The URL's path may be a secret, so only the origin is shown.
      const { origin } = await webhookUrl(url, plain === 'yes')
      const secretFile = options.get('secret-file')
      if (secretFile !== undefined) await readPrivateFile(secretFile)
      return { type: kind, name, target: origin, url, secretFile, plain: plain === 'yes' }
    }
  }
}

function sourceOf(target: string, kind: 'postgres' | 'webhook'): UrlSource {
  if (target.startsWith('@')) return { type: 'file', path: target.slice(1) }
  // In `postgres://host/db`, the kind of sink is also the URL's scheme.
  const url = kind === 'postgres' && (target === '' || target.startsWith('//')) ? `postgres:${target || '//'}` : target
  if (hasCredentials(url, kind)) {
    throwBadInput(
      `the URL of a ${kind} sink has credentials in it, and every user of this machine can read a command line: put the URL into a file of mode 0600 and give --sink ${kind}:@FILE`,
    )
  }
  return { type: 'given', url }
}

function hasCredentials(url: string, kind: 'postgres' | 'webhook'): boolean {
  if (kind === 'postgres') return ['password', 'sslpassword'].some((name) => parsePostgresUrl(url)?.has(name))
  const { username, password } = URL.canParse(url) ? new URL(url) : { username: '', password: '' }
  return username !== '' || password !== ''
}

/** Splits off the options, which follow the target, each after a comma. */
function split(text: string, kind: keyof typeof OPTIONS): { target: string; options: Map<string, string> } {
  const options = new Map<string, string>()
  let target = text
  for (let match = /,([a-z-]+)=([^,]*)$/.exec(target); match; match = /,([a-z-]+)=([^,]*)$/.exec(target)) {
    const [whole, name = '', value = ''] = match
    if (!OPTIONS[kind].some((known) => known === name))
      throwBadInput(
        `a ${kind} sink has no option “${name}”; its options are ${OPTIONS[kind].join(', ')} (write a comma in a URL as %2C)`,
      )
    if (options.has(name)) throwBadInput(`the option “${name}” of a ${kind} sink is given twice`)
    options.set(name, value)
    target = target.slice(0, -whole.length)
  }
  return { target, options }
}

function throwSameTarget(first: string, second: string, target: string): never {
  throwBadInput(`the sinks “${first}” and “${second}” both write to ${target}; remove one of them`)
}

function throwBadInput(message: string): never {
  throw new MusigError('BAD_INPUT', message)
}
