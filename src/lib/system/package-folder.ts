/**
 * Finds this package's root folder. A fixed relative path would not work, because modules are at
 * different depths in the sources and in the bundles.
 */
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

const NAME = 'musig-paxos'

/** Whether musig is running from its sources, as with `npm run dev`, rather than from a build. */
export const isFromSources = fileURLToPath(import.meta.url).endsWith('.ts')

/**
 * The package's root folder and its version from package.json. If musig is bundled into another
 * package, these are the bundle's folder and `unknown`.
 */
export const { folder: packageFolder, version: packageVersion } = (() => {
  const here = dirname(fileURLToPath(import.meta.url))
  for (let folder = here; ; folder = dirname(folder)) {
    try {
      const { name, version } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
      if (name === NAME) return { folder, version: String(version) }
    } catch {
      // This folder has no readable package.json; try its parent.
    }
    if (folder === dirname(folder)) return { folder: here, version: 'unknown' }
  }
})()
