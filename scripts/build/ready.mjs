/**
 * Prepares a clone for use: installs the packages and rebuilds if the build is missing or stale.
 * Needs only Node and npm. Other scripts call `ready()`; `npm run build` runs this file with
 * `--force`, which builds in any case.
 */
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { inputsDigest, stampFileOf } from './build-stamp.mjs'

/** The project's folder. */
export const root = resolve(fileURLToPath(new URL('../..', import.meta.url)))

const NEED = { major: 20, minor: 19 }
const LOCK_WAIT_MS = 120_000

/**
 * Flags for `npm ci`. They force a local install, because a nested npm would otherwise inherit
 * `--global` when a user installs the clone globally.
 */
export const CI_FLAGS = [
  '--ignore-scripts',
  '--no-audit',
  '--no-fund',
  '--loglevel=error',
  '--no-global',
  '--location=project',
]

/**
 * Runs a program in the project's folder with its output on this terminal and gives its exit code.
 * @param {string} command
 * @param {string[]} args
 * @returns {number}
 */
export function run(command, args) {
  const { status, error } = spawnSync(command, args, { cwd: root, stdio: ['ignore', 2, 2] })
  if (error) console.error(`Error: ${command} did not start: ${error.message}`)
  return status ?? 1
}

/**
 * Runs `work` while no other process does, because two test runs must not install or build at once.
 * @param {() => void} work
 */
function alone(work) {
  const lock = join(root, '.ready.lock')
  const deadline = Date.now() + LOCK_WAIT_MS
  for (;;) {
    try {
      mkdirSync(lock)
      break
    } catch {
      if (!ownerLives(lock) || Date.now() > deadline) rmSync(lock, { recursive: true, force: true })
      else Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100)
    }
  }
  try {
    writeFileSync(join(lock, 'pid'), String(process.pid))
    work()
  } finally {
    rmSync(lock, { recursive: true, force: true })
  }
}

/** @param {string} lock */
function ownerLives(lock) {
  try {
    process.kill(Number(readFileSync(join(lock, 'pid'), 'utf8')), 0)
    return true
  } catch (error) {
    // The lock has no PID file if its owner has just created it, or died at that moment. In the
    // second case, the deadline ends the wait.
    return /** @type {NodeJS.ErrnoException} */ (error).code === 'ENOENT'
  }
}

/**
 * Whether the installed packages differ from the lockfile. Compares contents, because a checkout or
 * copy changes times.
 */
function packagesStale() {
  const hidden = join(root, 'node_modules', '.package-lock.json')
  if (!existsSync(hidden)) return true
  const wanted = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')).packages
  const installed = JSON.parse(readFileSync(hidden, 'utf8')).packages
  return Object.keys(wanted).some((path) => {
    const [want, have] = [wanted[path], installed[path]]
    if (path === '' || (!have && (want.optional || want.peer))) return false
    return want.version !== have?.version || want.integrity !== have?.integrity
  })
}

function install() {
  console.error('Installing packages (npm ci)…')
  const npm = process.env['npm_execpath']
  const args = ['ci', ...CI_FLAGS]
  const code = npm?.endsWith('npm-cli.js') ? run(process.execPath, [npm, ...args]) : run('npm', args)
  if (code !== 0) throw new Error('npm ci failed; see the output above')
}

function buildStale() {
  const stamp = stampFileOf(root)
  return (
    !existsSync(stamp) ||
    !existsSync(join(root, 'oclif.manifest.json')) ||
    readFileSync(stamp, 'utf8') !== inputsDigest(root)
  )
}

/** Installs and builds if necessary; throws with one line that says what failed. */
export function ready(isForced = false) {
  const [major = 0, minor = 0] = process.versions.node.split('.').map(Number)
  if (major < NEED.major || (major === NEED.major && minor < NEED.minor))
    throw new Error(`musig needs Node ${NEED.major}.${NEED.minor} or later, but this is Node ${process.versions.node}`)
  if (packagesStale()) alone(() => packagesStale() && install())
  if (isForced || buildStale())
    alone(() => {
      if ((isForced || buildStale()) && run(process.execPath, [join(root, 'scripts', 'build', 'build.mjs')]) !== 0)
        throw new Error('the build failed; see the output above')
    })
}

/**
 * Runs a script's main function. If it throws, prints one error line and sets exit code 1.
 * @param {() => unknown} work
 */
export async function main(work) {
  try {
    await work()
  } catch (error) {
    console.error(`Error: ${error instanceof Error ? error.message : error}`)
    process.exitCode = 1
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) await main(() => ready(process.argv.includes('--force')))
