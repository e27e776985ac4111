/**
 * Builds the connection settings of a PostgreSQL sink from its URL, the environment and its
 * password file. A parameter of the URL means what it means in libpq, or is refused by name.
 */
import type { ConnectionOptions } from 'node:tls'
import { MusigError } from '../../../base/errors.js'
import { excerpt } from '../../../base/normalize-user-input.js'
import { firstLine } from '../../../base/text-decoding.js'
import { readPrivateFile } from '../../../system/private-files.js'
import { tlsOf } from './postgres-tls.js'
import { PARAMETERS, parsePostgresUrl } from './postgres-url.js'
import { readUrl, type UrlSource } from './sink-url.js'

export interface PostgresSettings {
  /** A host name, an IP address, or the folder of a Unix socket. */
  host: string
  port: number
  /** The database user. If undefined, the environment's user or this process's user is used. */
  user: string | undefined
  database: string | undefined
  password: string | undefined
  ssl: ConnectionOptions | false
  /** Whether the login proves that nobody relays the TLS connection. Absent if it does not. */
  channelBinding?: 'prefer' | 'require'
  applicationName?: string
  /** Command-line options for the server, such as `-c search_path=audit`. */
  options?: string
  /** 0 means no limit. */
  connectMs?: number
}

const DEFAULT_PORT = 5432

/** Reads the settings. Throws `BAD_INPUT` or `NOT_FOUND`, without quoting any secret. */
export async function postgresSettings(source: {
  url: UrlSource
  passwordFile: string | undefined
}): Promise<PostgresSettings> {
  const where = source.url.type === 'file' ? source.url.path : 'the URL of a postgres sink'
  function refuse(problem: string): never {
    throw new MusigError('BAD_INPUT', `${where} ${problem}`)
  }
  const parameters = parsePostgresUrl(await readUrl(source.url))
  if (!parameters) refuse('is not of the form postgres://USER@HOST:PORT/DATABASE?NAME=VALUE')
  const problem = findUnsupported(parameters)
  if (problem !== undefined) refuse(problem)

  const { env } = process
  const host = parameters.get('host') || env['PGHOST'] || 'localhost'
  const port = parameters.get('port') || env['PGPORT'] || String(DEFAULT_PORT)
  if (`${host}${port}`.includes(',')) refuse('names several hosts, which is not supported; give only the primary')
  if (host.startsWith('@')) refuse('has an abstract socket as its host, which is not supported; give a folder')
  if (!/^\d{1,5}$/.test(port) || Number(port) > 65_535) refuse('has a port that is not a number up to 65535')

  const ssl = await tlsOf(parameters, host, refuse)
  const channelBinding = parameters.get('channel_binding')
  if (channelBinding === 'require' && !ssl)
    refuse('has channel_binding=require, which needs TLS; use neither sslmode=disable nor a Unix socket')
  const applicationName = parameters.get('application_name')
  const options = parameters.get('options')
  const connectSeconds = parameters.get('connect_timeout')
  if (connectSeconds !== undefined && !/^\d{1,6}$/.test(connectSeconds))
    refuse(`has connect_timeout=${excerpt(connectSeconds)}; give a whole number of seconds below a million`)
  return {
    host,
    port: Number(port),
    user: parameters.get('user') || env['PGUSER'],
    database: parameters.get('dbname') || env['PGDATABASE'],
    password:
      source.passwordFile === undefined
        ? parameters.get('password') || env['PGPASSWORD']
        : firstLine(await readPrivateFile(source.passwordFile)),
    ssl,
    ...(ssl && (channelBinding === 'prefer' || channelBinding === 'require') && { channelBinding }),
    ...(applicationName !== undefined && { applicationName }),
    ...(options !== undefined && { options }),
    ...(connectSeconds !== undefined && { connectMs: 1000 * Number(connectSeconds) }),
  }
}

/** Describes the first parameter or value that is not supported, if there is one. */
function findUnsupported(parameters: ReadonlyMap<string, string>): string | undefined {
  for (const [name, value] of parameters) {
    if (!PARAMETERS.has(name))
      return `has the unsupported parameter “${excerpt(name)}”; the supported ones are ${[...PARAMETERS.keys()].join(', ')}`
    const values = PARAMETERS.get(name)
    if (values && !values.includes(value))
      return `has ${name}=${excerpt(value)}, which is not supported; remove it, or use ${values.join(' or ')}`
  }
  return undefined
}
