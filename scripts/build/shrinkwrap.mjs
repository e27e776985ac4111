/**
 * Puts `npm-shrinkwrap.json` into the packed package, so that an install from a registry or in the
 * unpacked folder gets the tested versions of all dependencies. npm ignores the file when it
 * installs the archive itself, and npm 12 always does.
 *
 * The file is derived from `package-lock.json` before packing
 * (`write`) and is removed afterwards (`remove`), because npm would prefer it to the lock file in a
 * clone.
 */
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { main, root } from './ready.mjs'

const file = join(root, 'npm-shrinkwrap.json')

/**
 * Returns the lock file without development packages, which npm would install for users, and
 * without download URLs, which would name the registry of whoever packed the package.
 */
function shrinkwrap() {
  /** @type {{ packages: Record<string, Record<string, unknown>> }} */
  const lock = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8'))
  const packages = Object.entries(lock.packages)
    .filter(([, { dev }]) => !dev)
    .map(([path, { resolved: _url, devDependencies: _tools, ...entry }]) => [path, entry])
  return { ...lock, packages: Object.fromEntries(packages) }
}

await main(() => {
  const [action] = process.argv.slice(2)
  if (action === 'write') writeFileSync(file, `${JSON.stringify(shrinkwrap(), null, 2)}\n`)
  else if (action === 'remove') rmSync(file, { force: true })
  else throw new Error('usage: node scripts/build/shrinkwrap.mjs write|remove')
})
