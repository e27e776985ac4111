#!/usr/bin/env node
import { existsSync } from 'node:fs'
import { userInfo } from 'node:os'
import { dirname } from 'node:path'
import { fileURLToPath } from 'node:url'

// A closed pipe (`musig … | head`) is not an error, and does not change the exit code of a check.
// Work in progress ends as if the terminal had been closed.
process.stdout.on('error', (error) => {
  if (!('code' in error && (error.code === 'EPIPE' || error.code === 'EIO')) && process.exitCode !== 4) {
    process.exitCode = 4
    process.stderr.write(`Error: cannot write to stdout: ${error.message}\n`)
  }
  if (!process.emit('SIGHUP')) process.exit()
})
// The command keeps running if stderr is closed.
process.stderr.on('error', () => {})

// The width of help texts. Lists with descriptions below their names are indented two columns more
// than oclif assumes.
process.env['OCLIF_COLUMNS'] ??= String(Math.min(process.stdout.columns || 80, 122) - 2)

// oclif looks up the user's shell and home folder in the user database unless the environment names
// them. The lookup throws for a user id without an entry, which is common in containers.
try {
  userInfo()
} catch {
  process.env['SHELL'] ??= '/bin/sh'
  process.env['HOME'] ||= '/'
}

// The build bundles oclif with the commands, because one file loads much faster than many.
// `tx submit` has a smaller bundle, which cannot print help.
const argv = process.argv.slice(2)
const isSubmit = argv[0] === 'tx' && argv[1] === 'submit' && !argv.includes('--help') && !argv.includes('-h')
const oclif = new URL(isSubmit ? '../dist/tx-submit.js' : '../dist/oclif.js', import.meta.url)
const root = dirname(dirname(fileURLToPath(import.meta.url)))
const isClone = existsSync(`${root}/src`) && existsSync(`${root}/scripts/build/build-stamp.mjs`)
if (existsSync(oclif)) {
  // After a pull, the old build would otherwise run unnoticed under the new version number.
  if (isClone && (await import('../scripts/build/build-stamp.mjs')).isBuildStale(root))
    console.error(
      `Warning: the sources have changed since the last build, so this is old code; run npm run build in ${root}`,
    )
  /** @type {{ default: Pick<typeof import('@oclif/core'), 'handle' | 'run' | 'settings'> }} */
  const { default: core } = await import(oclif.href)
  // The compiled commands are used whatever NODE_ENV is.
  core.settings.enableAutoTranspile = false
  try {
    await core.run(argv, import.meta.url)
  } catch (error) {
    // oclif exits at once, which would lose output that a slow reader of a pipe has not consumed yet.
    await new Promise((taken) => process.stdout.write('', taken))
    await core.handle(/** @type {Error} */ (error))
  }
} else {
  const way = isClone
    ? `run npm run build in ${root}`
    : 'install the package again without --ignore-scripts, or from the file of npm pack'
  console.error(`Error: the commands are not built: ${way}`)
  process.exitCode = 4
}
