/** Tells whether a clone's `dist/` was built from the sources that the clone has now. */
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'

/** The inputs of the build besides `src/`. */
const OTHER_INPUTS = [
  'package.json',
  'package-lock.json',
  'tsconfig.json',
  'scripts/build/build.mjs',
  'scripts/build/bundle.mjs',
  'scripts/build/script-loader.mjs',
  'scripts/build/tx-submit-entry.mjs',
]

/**
 * The file that records the digest of a build's inputs. Its time is that of the build's start.
 * @param {string} root
 */
export const stampFileOf = (root) => join(root, 'dist', '.inputs')

/** @param {string} root */
const sourcesOf = (root) => readdirSync(join(root, 'src'), { recursive: true, withFileTypes: true })

/**
 * A digest of all files from which the build is made.
 * @param {string} root
 */
export function inputsDigest(root) {
  const hash = createHash('sha256')
  const sources = sourcesOf(root).flatMap((entry) => (entry.isFile() ? [join(entry.parentPath, entry.name)] : []))
  for (const file of [...OTHER_INPUTS.map((name) => join(root, name)), ...sources.sort()])
    hash.update(file.slice(root.length)).update('\0').update(readFileSync(file)).update('\0')
  return hash.digest('hex')
}

/**
 * Every command of a clone asks this, so it reads the inputs only if one was touched since the
 * build. The times of folders reveal deleted files.
 * @param {string} root
 */
export function isBuildStale(root) {
  const stamp = statSync(stampFileOf(root), { throwIfNoEntry: false })
  if (!stamp) return true
  const isTouched = (/** @type {string} */ path) => statSync(path).ctimeMs >= stamp.mtimeMs
  try {
    const mayDiffer =
      ['src', ...OTHER_INPUTS].some((name) => isTouched(join(root, name))) ||
      sourcesOf(root).some(({ parentPath, name }) => isTouched(`${parentPath}/${name}`))
    return mayDiffer && readFileSync(stampFileOf(root), 'utf8') !== inputsDigest(root)
  } catch {
    // An input is missing or unreadable.
    return true
  }
}
