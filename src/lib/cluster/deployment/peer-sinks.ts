/** Rewrites the sinks of a deployed peer for the place where it runs. */
import { isAbsolute, posix } from 'node:path'
import { MusigError } from '../../base/errors.js'
import { checkSinks } from '../../replica/sinks/sink-flag-parser.js'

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
 * Returns the sinks as the peer is given them, and the local path of each secret by its new name.
 * Throws like `checkSinks`.
 */
export async function relocateSinks(
  sinks: readonly string[],
  { secrets: secretFolder, data, isContainer }: PeerPlace,
): Promise<{ sinks: string[]; secrets: Map<string, string> }> {
  await checkSinks(sinks)
  const secrets = new Map<string, string>()
  const moveSecret = (path: string): string => {
    const name = `sink-secret-${secrets.size + 1}`
    secrets.set(name, path)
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
  const moved = sinks.map((sink) => sink.replace(SECRET_PATH, moveSecret).replace(TARGET_PATH, moveTarget))
  // systemd splits the flags at spaces, and each target expands variables in its own way.
  const unsafe = moved.findIndex((sink) => /[\s"'\\$]/.test(sink))
  if (unsafe >= 0)
    throw new MusigError(
      'BAD_INPUT',
      `sink ${unsafe + 1} contains a space, a quote, “\\” or “$”, which a service cannot be given; choose another path, or put the URL into a file and give @FILE`,
    )
  return { sinks: moved, secrets }
}
