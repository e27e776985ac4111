/**
 * Creates a project for a custom state machine from a template: validates the name, fills in the
 * placeholders, and writes either all files or none. Never overwrites an existing file.
 */

import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { chmod, lstat, mkdir, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { dirname, join, relative, resolve } from 'node:path'
import { promisify } from 'node:util'
import { MusigError, reasonOf } from '../../base/errors.js'
import { excerpt } from '../../base/normalize-user-input.js'
import { giveAllToOwnerOfFolder, makeFolders } from '../../system/file-owner.js'
import { systemCode } from '../../system/private-files.js'

/** Languages that have a template. */
export const MACHINE_LANGUAGES = ['ts', 'python'] as const

/** `plain` has the bare interface of a state machine, and the others are built on `musig-paxos/app`. */
export const PROJECT_TEMPLATES = ['plain', 'app', 'service'] as const

export interface ProjectOptions {
  /** The name of the project and of its folder. */
  name: string
  language: (typeof MACHINE_LANGUAGES)[number]
  /** `plain` by default. */
  template?: (typeof PROJECT_TEMPLATES)[number]
  /** The folder in which the project folder is created. It may be missing. */
  parent: string
  /** The folder with a template for each language. */
  templates: string
  /** The source of the project's musig-paxos dependency: a version or range, a file or a folder. */
  musig: string
  /** Packs the folder `musig` into the project, so that it installs on other machines too. */
  packsMusig?: boolean
  /** Called before the packing, which takes about ten seconds. */
  onPacking?: () => void
}

/** The project that was written. */
export interface MachineProject {
  folder: string
  /** The paths of the written files, relative to the project folder and sorted. */
  files: string[]
}

/** Names that both npm and a cluster accept. */
const NAME = /^[a-z0-9][a-z0-9._-]{0,63}$/
const SPEC = /^[\x21-\x7e]{1,200}$/
/** Reserved names: npm does not install a dependency into a package of the same name. */
const RESERVED_NAMES = ['musig-paxos', 'typescript', 'node_modules']
const RESERVED_NAMES_BY_TEMPLATE = {
  plain: [],
  app: ['esbuild', 'hono', 'oidc-provider', 'openid-client', 'react', 'react-dom', 'vite', 'zod'],
  service: ['esbuild', 'hono', 'zod'],
}
/** The files that a template takes from the others, by their paths in the project. */
const BORROWED_FILES: Record<string, Record<string, string>> = {
  app: { 'src/machine/sandbox.d.ts': 'ts/src/sandbox.d.ts' },
  service: {
    gitignore: 'app/gitignore',
    'src/machine/sandbox.d.ts': 'ts/src/sandbox.d.ts',
    'src/server/purge-uploads.ts': 'app/src/server/purge-uploads.ts',
    'tsconfig.json': 'app/tsconfig.node.json',
    'tsconfig.machine.json': 'app/tsconfig.machine.json',
  },
}

/**
 * Writes the project. Throws `BAD_INPUT` if the name is invalid or the files cannot be written, and
 * `ALREADY_EXISTS` if the folder exists.
 */
export async function writeMachineProject({
  name,
  language,
  template = 'plain',
  parent,
  templates,
  musig,
  packsMusig = false,
  onPacking,
}: ProjectOptions): Promise<MachineProject> {
  if (!NAME.test(name) || name.endsWith('.lock'))
    throw new MusigError(
      'BAD_INPUT',
      `“${excerpt(name, name.search(/[^a-z0-9._-]/))}” is not a valid project name; use up to 64 of a–z, 0–9, “.”, “_” and “-”, starting with a letter or digit`,
    )
  if (template !== 'plain' && language !== 'ts')
    throw new MusigError(
      'BAD_INPUT',
      `the template “${template}” is in TypeScript, not in ${language}; leave out --language`,
    )
  if ([...RESERVED_NAMES, ...RESERVED_NAMES_BY_TEMPLATE[template]].includes(name))
    throw new MusigError(
      'BAD_INPUT',
      `“${name}” is reserved, because the project uses a package or folder of that name; choose another name`,
    )
  const folder = join(resolve(parent), name)
  if (await exists(folder))
    throw new MusigError('ALREADY_EXISTS', `${folder} exists already; choose another name, or remove it first`)
  const draft = join(dirname(folder), `.${name}.${randomBytes(6).toString('hex')}.new`)
  try {
    makeFolders(dirname(folder))
    await mkdir(draft)
    if (packsMusig) onPacking?.()
    const archive = packsMusig ? await packInto(draft, musig) : undefined
    const filled = { name, musig: archive === undefined ? specOf(musig, folder) : `file:${archive}` }
    const files = await fill(await sourcesOf(templates, template === 'plain' ? language : template), draft, filled)
    giveAllToOwnerOfFolder(draft)
    await rename(draft, folder)
    return { folder, files: [...files, ...(archive === undefined ? [] : [archive])].sort() }
  } catch (error) {
    if (existsSync(draft)) await rm(draft, { recursive: true, force: true })
    if (systemCode(error) === 'ENOTEMPTY' || systemCode(error) === 'EEXIST')
      throw new MusigError('ALREADY_EXISTS', `${folder} exists already; choose another name, or remove it first`, {
        cause: error,
      })
    if (error instanceof MusigError || systemCode(error) === undefined) throw error
    throw new MusigError('BAD_INPUT', `cannot write ${folder}: ${reasonOf(error)}`, { cause: error })
  }
}

/** Maps each path in the project to the file from which it is made. */
async function sourcesOf(templates: string, name: string): Promise<Map<string, string>> {
  const template = join(templates, name)
  const entries = await readdir(template, { recursive: true, withFileTypes: true })
  const files = entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name))
  const sources = new Map(files.map((file) => [relative(template, file), file]))
  for (const [path, file] of Object.entries(BORROWED_FILES[name] ?? {})) sources.set(path, join(templates, file))
  return sources
}

/** Returns the path of the package's archive, relative to the project. */
async function packInto(project: string, packageFolder: string): Promise<string> {
  const vendor = join(project, 'vendor')
  await mkdir(vendor)
  // The package is built already, and an installed copy could not build itself.
  const args = ['pack', '--ignore-scripts', '--offline', '--silent', '--pack-destination', vendor]
  await promisify(execFile)('npm', args, { cwd: packageFolder }).catch((cause: unknown) => {
    throw new MusigError(
      'BAD_INPUT',
      `cannot pack ${packageFolder} with npm (${excerpt(reasonOf(cause))}); give its archive or version with --package`,
      { cause },
    )
  })
  const [archive] = await readdir(vendor)
  return `vendor/${archive}`
}

async function fill(sources: Map<string, string>, draft: string, filled: Record<string, string>): Promise<string[]> {
  const files: string[] = []
  for (const [path, source] of sources) {
    const text = (await readFile(source, 'utf8')).replace(
      /\{\{(\w+)\}\}/g,
      (whole, word: string) => filled[word] ?? whole,
    )
    // The template omits the dot, because npm would apply a `.gitignore` when it packs musig.
    const target = path === 'gitignore' ? '.gitignore' : path
    await mkdir(dirname(join(draft, target)), { recursive: true })
    await writeFile(join(draft, target), text, { flag: 'wx' })
    // Files in an npm package lose their executable bit, so restore it for scripts.
    if (text.startsWith('#!')) await chmod(join(draft, target), 0o755)
    files.push(target)
  }
  return files
}

/**
 * Converts a file or folder to a `file:` path relative to the project. Returns an npm version
 * unchanged.
 */
function specOf(musig: string, folder: string): string {
  if (existsSync(musig)) return `file:${relative(folder, resolve(musig))}`
  if (!SPEC.test(musig) || /["\\]/.test(musig) || /^[./~]/.test(musig))
    throw new MusigError('BAD_INPUT', `“${excerpt(musig)}” is neither an existing file or folder nor an npm version`)
  return musig
}

function exists(path: string): Promise<boolean> {
  return lstat(path).then(
    () => true,
    () => false,
  )
}
