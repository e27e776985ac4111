/**
 * Builds the connection settings of a PostgreSQL sink from its URL, the environment and its
 * password file. Remote connections use TLS and verify the certificate, unless the URL says
 * otherwise.
 */
import type { ConnectionOptions } from 'node:tls'
import { MusigError, reasonOf } from '../../base/errors.js'
import { excerpt } from '../../base/normalize-user-input.js'
import { firstLine, readText } from '../../base/text-decoding.js'
import { isThisMachine } from '../../system/address-validation.js'
import { readPrivateFile } from '../../system/private-files.js'
import { readLimited } from '../../system/size-limited-read.js'
import { decodeUrlPart, readUrl, type UrlSource } from './sink-url.js'

export interface PostgresSettings {
  /** A host name, an IP address, or the folder of a Unix socket. */
  host: string
  port: number
  /** The database user. If undefined, the environment's user or this process's user is used. */
  user: string | undefined
  database: string | undefined
  password: string | undefined
  ssl: ConnectionOptions | false
}

const PARAMETERS = ['host', 'sslmode', 'sslrootcert']
const MODES = ['disable', 'require', 'verify-full']
const DEFAULT_PORT = 5432

/** Reads the settings. Throws `BAD_INPUT` or `NOT_FOUND`, without quoting any secret. */
export async function postgresSettings(source: {
  url: UrlSource
  passwordFile: string | undefined
}): Promise<PostgresSettings> {
  const text = await readUrl(source.url)
  const where = source.url.type === 'file' ? source.url.path : 'the URL of a postgres sink'
  const url = URL.canParse(text) ? new URL(text) : undefined
  if (url?.protocol !== 'postgres:' && url?.protocol !== 'postgresql:')
    throw new MusigError('BAD_INPUT', `${where} is not of the form postgres://USER@HOST:PORT/DATABASE`)
  const unknown = [...url.searchParams.keys()].find((name) => !PARAMETERS.includes(name))
  if (unknown !== undefined)
    throw new MusigError(
      'BAD_INPUT',
      `${where} has the unknown parameter “${unknown}”; the supported parameters are ${PARAMETERS.join(', ')}`,
    )
  const { env } = process
  const host = url.hostname.replace(/^\[|\]$/g, '') || url.searchParams.get('host') || env['PGHOST'] || 'localhost'
  const password =
    source.passwordFile === undefined
      ? decodeUrlPart(url.password) || env['PGPASSWORD']
      : firstLine(await readPrivateFile(source.passwordFile))
  return {
    host,
    port: Number(url.port || env['PGPORT'] || DEFAULT_PORT),
    user: decodeUrlPart(url.username) || env['PGUSER'],
    database: decodeUrlPart(url.pathname.slice(1)) || env['PGDATABASE'],
    password,
    ssl: await tlsOf(url, host, where),
  }
}

async function tlsOf({ searchParams }: URL, host: string, where: string): Promise<ConnectionOptions | false> {
  const mode = searchParams.get('sslmode') ?? (isLocal(host) ? 'disable' : 'verify-full')
  if (!MODES.includes(mode))
    throw new MusigError(
      'BAD_INPUT',
      `${where} has sslmode=${excerpt(mode)}; the supported modes are ${MODES.join(', ')}`,
    )
  const rootFile = searchParams.get('sslrootcert')
  // An operator who supplies a root certificate expects the server to be verified against it.
  if (mode !== 'verify-full' && rootFile !== null)
    throw new MusigError(
      'BAD_INPUT',
      `${where} has an sslrootcert, but sslmode=${mode} does not verify certificates; use sslmode=verify-full`,
    )
  if (mode === 'disable') return false
  return {
    ...(rootFile !== null && { ca: await readCertificate(rootFile) }),
    rejectUnauthorized: mode === 'verify-full',
  }
}

async function readCertificate(file: string): Promise<string> {
  const bytes = await readLimited(file).catch((error: unknown) => {
    throw new MusigError('NOT_FOUND', `${file}, the sslrootcert of a postgres sink, cannot be read: ${reasonOf(error)}`)
  })
  return readText(bytes, file, 'give the certificate in its text form (PEM)')
}

function isLocal(host: string): boolean {
  return isThisMachine(host) || host.startsWith('/')
}
