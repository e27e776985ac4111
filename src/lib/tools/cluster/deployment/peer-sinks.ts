/** Rewrites the sinks of a deployed peer for the place where it runs. */
import { isAbsolute, posix } from 'node:path'
import { utf8 } from '../../../base/bytes.js'
import { MusigError, present } from '../../../base/errors.js'
import { postgresSettings } from '../../../node/replica/sinks/postgres-settings.js'
import { FILE_PARAMETERS, parsePostgresUrl, withParameters } from '../../../node/replica/sinks/postgres-url.js'
import { checkSinks, readSinks, type SinkSpec } from '../../../node/replica/sinks/sink-flag-parser.js'
import { readUrl } from '../../../node/replica/sinks/sink-url.js'
import { readLimited } from '../../../system/size-limited-read.js'

export interface PeerPlace {
  /** The folder in which the peer sees its secrets. */
  secrets: string
  /** The folder that the peer can write to, and that outlasts it. */
  data: string
  isContainer: boolean
}

/** The path in `KIND:@FILE`, or in an option such as `,password-file=FILE`. */
const SECRET_PATH = /(?<=^(?:postgres|webhook):@)[^,]+|(?<=,[a-z]+-file=)[^,]+/g
const TARGET_PATH = /(?<=^(?:history|jsonl):)[^,]+/

/**
 * Returns the sinks as the peer is given them, and the content of each file that they name, by
 * its new name.
 * Throws like `checkSinks`.
 */
export async function relocateSinks(
  sinks: readonly string[],
  { secrets: secretFolder, data, isContainer }: PeerPlace,
): Promise<{ sinks: string[]; secrets: Map<string, Uint8Array> }> {
  await checkSinks(sinks)
  const secrets = new Map<string, Uint8Array>()
  const addSecret = (content: Uint8Array): string => {
    const name = `sink-secret-${secrets.size + 1}`
    secrets.set(name, content)
    return `${secretFolder}/${name}`
  }
  const moveTarget = (path: string): string => {
    const moved = isAbsolute(path) ? path : posix.join(data, path)
    if (!isContainer || moved.startsWith(`${data}/`)) return moved
    throw new MusigError(
      'BAD_INPUT',
      `a container can write only below ${data}, and not to ${path}; give a relative path, such as history:epochs`,
    )
  }
  const moved: string[] = []
  for (const [i, spec] of (await readSinks(sinks)).entries()) {
    const sink = await moveFiles(present(sinks[i], 'the text of a sink'), spec, addSecret)
    moved.push(sink.replace(TARGET_PATH, moveTarget))
  }
  // systemd splits the flags at spaces, and each target expands variables in its own way.
  const unsafe = moved.findIndex((sink) => /[\s"'\\$]/.test(sink))
  if (unsafe >= 0)
    throw new MusigError(
      'BAD_INPUT',
      `sink ${unsafe + 1} contains a space, a quote, “\\” or “$”, which a service cannot be given; choose another path, or put the URL into a file and give @FILE`,
    )
  return { sinks: moved, secrets }
}

/** Saves a file among the peer's secrets, and returns the path at which the peer sees it. */
type AddSecret = (content: Uint8Array) => string

/** Returns a sink that names copies of its files. */
async function moveFiles(sink: string, spec: SinkSpec, addSecret: AddSecret): Promise<string> {
  const database = spec.type === 'postgres' || spec.type === 'postgres-state' ? spec : undefined
  const url = database && (await moveCertificates(database, addSecret))
  const source = database?.url
  const newPaths = new Map<string, string>()
  for (const path of new Set(sink.match(SECRET_PATH))) {
    const isChanged = url !== undefined && source?.type === 'file' && source.path === path
    newPaths.set(path, addSecret(isChanged ? utf8(`${url}\n`) : await readLimited(path)))
  }
  const moved = sink.replace(SECRET_PATH, (path) => present(newPaths.get(path), 'the copy of a secret'))
  return url !== undefined && source?.type === 'given' ? moved.replace(source.url, () => url) : moved
}

/**
 * Returns a database's URL with the paths of copies of its certificates and its key, or undefined if
 * it uses none. The originals exist in no container, and a systemd service may not read them.
 */
async function moveCertificates(
  database: Parameters<typeof postgresSettings>[0],
  addSecret: AddSecret,
): Promise<string | undefined> {
  if (!(await postgresSettings(database)).ssl) return undefined
  const url = await readUrl(database.url)
  const newPaths = new Map<string, string>()
  for (const name of FILE_PARAMETERS) {
    const path = parsePostgresUrl(url)?.get(name)
    const isFile = path !== undefined && !(name === 'sslrootcert' && path === 'system')
    if (isFile) newPaths.set(name, addSecret(await readLimited(path)))
  }
  return newPaths.size > 0 ? withParameters(url, newPaths) : undefined
}
