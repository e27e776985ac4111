/**
 * Finds the files on which a test or a script depends, so that a change repeats only what it can
 * affect. All paths are relative to the project's folder.
 */
import { existsSync, readFileSync, statSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { root } from '../build/ready.mjs'

/** What the command line and the processes of a cluster are built from. */
const BUILD = ['bin', 'scripts/build', 'src', 'templates']
const IMPORT = /^(?:import|export) (?!type )(?:[^'=]*? from )?'(\.[^']*)'|\bimport\('(\.[^']*)'\)/gm
const NAMED_FILE = /new URL\('([^']+)', import\.meta\.url\)/g
const RUNS_BUILD = /['`/](bin|dist)['/]|oclif\.manifest\.json/
const SCRIPT = /\.(m?[jt]s|tsx)$/

/** @type {Map<string, { files: string[], runsBuild: boolean }>} */
const scanned = new Map()

/** An import names the compiled file, whereas the repository holds its source. */
function sourceOf(/** @type {string} */ path) {
  const candidates = [path.replace(/\.js$/, '.ts'), path.replace(/\.js$/, '.tsx'), path]
  return candidates.find((candidate) => statSync(join(root, candidate), { throwIfNoEntry: false })?.isFile())
}

/** Returns the files that a script imports or names, and whether it runs the build. */
function scan(/** @type {string} */ script) {
  let found = scanned.get(script)
  if (found) return found
  const text = readFileSync(join(root, script), 'utf8')
  const names = [...text.matchAll(IMPORT), ...text.matchAll(NAMED_FILE)].map((match) => match[1] ?? match[2] ?? '')
  const paths = names.map((name) => join(dirname(script), name)).filter((path) => !/^(\.\.|dist|bin)\//.test(path))
  found = {
    files: paths.flatMap((path) => sourceOf(path) ?? []),
    runsBuild: !/^(src|scripts\/build)\//.test(script) && RUNS_BUILD.test(text),
  }
  scanned.set(script, found)
  return found
}

/** Returns the files and folders that a comment `// judges: PATH…` at the top of a script names. */
function judgedBy(/** @type {string} */ script) {
  const top = readFileSync(join(root, script), 'utf8').slice(0, 2000)
  const paths = [...top.matchAll(/^\/\/ judges: (.+)$/gm)].flatMap(([, list = '']) => list.split(' '))
  // After a folder has moved, its changes would otherwise repeat nothing.
  const missing = paths.find((path) => !existsSync(join(root, path)))
  if (missing) throw new Error(`${script} judges ${missing}, which does not exist; correct its comment`)
  return paths
}

/**
 * Returns a script, what it imports, also indirectly, and what it judges. A script that runs the
 * build judges all of it, unless its comment names parts.
 * @returns {string[]}
 */
export function inputsOf(/** @type {string} */ script) {
  const files = new Set([script])
  let runsBuild = false
  for (const file of files) {
    if (!SCRIPT.test(file)) continue
    const found = scan(file)
    runsBuild ||= found.runsBuild
    for (const next of found.files) files.add(next)
  }
  const judged = judgedBy(script)
  return [...files, 'package-lock.json', ...(runsBuild && judged.length === 0 ? BUILD : judged)]
}

/** Whether a file is one of these files, or lies in one of these folders. A README never counts. */
export function isInput(/** @type {string} */ file, /** @type {readonly string[]} */ inputs) {
  if (basename(file) === 'README.md') return false
  return inputs.some((path) => path === '.' || file === path || file.startsWith(`${path}/`))
}
