/**
 * Becomes oclif.js, tx-submit.js, signer.js and peer.js in dist/. It runs a bundle with V8's code
 * cache, which Node 20 offers only for scripts. The cache lies beside the bundle, so only those who
 * can replace the code can replace the cache. A read-only installation compiles the bundle each time.
 */
import { createRequire } from 'node:module'

// `import` would also load the lazy parts of these modules.
const require = createRequire(import.meta.url)
const {
  accessSync,
  constants,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} = require('node:fs')
const { dirname, join } = require('node:path')
const { fileURLToPath } = require('node:url')
const { Script } = require('node:vm')
const { crc32 } = require('node:zlib')

/** A node may never exit cleanly, and by then V8 would have discarded the functions of its start. */
const WRITE_AFTER_MS = 15_000
/** Where the header of a cache has the hash of V8's flags. V8 rejects a cache with another hash than its own. */
const FLAGS_OFFSET = 12
/** How long the caches of a Node at another path are kept. It may be in use too, or may have been uninstalled. */
const KEEP_OTHERS_MS = 30 * 86_400_000

/** The build inserts the bundle's digest, because V8 compares only the length of the source. */
const digest = 'BUNDLE_DIGEST'
const filename = fileURLToPath(new URL('BUNDLE_NAME', import.meta.url))
const flagsAtStart = new Script('').createCachedData().subarray(FLAGS_OFFSET, FLAGS_OFFSET + 4)
/** A cache holds the functions that one run has used, so frequent commands have their own. */
const FREQUENT = /^(tx (submit|list)|query|cluster (up|status)|(inspect|verify)(?= \w)|(signer|peer) start)\b/
const command = FREQUENT.exec(process.argv.slice(2, 4).join(' '))?.[0] ?? 'other'
const nodePath = crc32(process.execPath).toString(16)
const nodeBuild = identifyBuild()
const variant = [digest, `node@${nodePath}@${nodeBuild}`, flagsAtStart.toString('hex'), ...command.split(' ')]
const cacheFile = `${filename}.${variant.join('-')}.cache`

/**
 * Identifies the running executable. Distributions patch Node without changing its version, and V8
 * then accepts the cache of the unpatched build, and crashes. Some give all their files the same
 * modification time, so the inode and its change time count too. Returns undefined if the file is gone.
 */
function identifyBuild() {
  try {
    // The path may already lead to an update that was installed after this process started.
    const { size, ino, mtimeMs, ctimeMs } = statSync(process.platform === 'linux' ? '/proc/self/exe' : process.execPath)
    return crc32([process.version, process.versions.v8, process.arch, size, ino, mtimeMs, ctimeMs].join()).toString(16)
  } catch {
    return undefined
  }
}

/**
 * The four bytes with which a cache file ends. V8 crashes on a damaged cache.
 * @param {Buffer} data
 */
function checksumOf(data) {
  const checksum = Buffer.alloc(4)
  checksum.writeUInt32BE(crc32(data, crc32(digest)))
  return checksum
}

function readCache() {
  try {
    const content = readFileSync(cacheFile)
    const data = content.subarray(0, -4)
    return checksumOf(data).equals(content.subarray(-4)) ? data : undefined
  } catch {
    return undefined
  }
}

/** Removes the caches of replaced executables, and those that name no executable. */
function removeOldCaches() {
  const folder = dirname(filename)
  for (const name of readdirSync(folder).filter((one) => one.endsWith('.cache'))) {
    const file = join(folder, name)
    const [, path = nodePath, build] = /-node@(\w+)@(\w+)-/.exec(name) ?? []
    const writtenMs = statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0
    if (path === nodePath ? build !== nodeBuild : Date.now() - writtenMs > KEEP_OTHERS_MS) rmSync(file, { force: true })
  }
}

function writeCache() {
  // The signers of a cluster start together, and one of them may have written it already.
  if (!script.cachedDataRejected && readCache()) return
  const temporary = `${cacheFile}.${process.pid}.cache`
  try {
    accessSync(filename, constants.W_OK)
    try {
      const data = script.createCachedData()
      // A running node tunes the garbage collector and the optimizer through flags. These change no
      // bytecode, but the next process loads the cache before it sets them, and would reject it.
      flagsAtStart.copy(data, FLAGS_OFFSET)
      writeFileSync(temporary, Buffer.concat([data, checksumOf(data)]), { flag: 'wx', mode: 0o644 })
      renameSync(temporary, cacheFile)
    } finally {
      rmSync(temporary, { force: true })
    }
    removeOldCaches()
  } catch {
    // The installation is read-only, or its disk is full.
  }
}

function compile() {
  const cachedData = readCache()
  return new Script(readFileSync(filename, 'latin1'), { filename, ...(cachedData && { cachedData }) })
}

const script = compile()
const isCached = script.cachedDataRejected === false
if (!isCached && nodeBuild !== undefined && !process.argv.includes('--help') && !process.argv.includes('-h')) {
  process.once('exit', (code) => code === 0 && writeCache())
  setTimeout(writeCache, WRITE_AFTER_MS).unref()
}

const bundled = { exports: { core: undefined, modules: undefined } }
script.runInThisContext()(bundled, require, import.meta, (/** @type {string} */ name) => import(name))

export const { modules } = bundled.exports
export default bundled.exports.core
