/**
 * Builds the package when it is installed from a folder or a git address. Does nothing when npm
 * runs in the clone itself, so that `npm ci` is fast; the other scripts build what is stale.
 *
 * The packed package contains this file, because npm also runs it when a project depends on the
 * folder of an installed copy. That copy is built already, and has no sources.
 */
import { existsSync } from 'node:fs'

if (existsSync(new URL('../../src', import.meta.url))) {
  const { main, ready, root } = await import('./ready.mjs')
  if (process.env['INIT_CWD'] !== root) await main(ready)
}
