/**
 * Becomes dist/oclif.js and dist/tx-submit.js. It runs a bundle of commands with V8's code cache,
 * which Node 20 offers only for scripts. The cache lies beside the bundle, so only those who can
 * replace the code can replace the cache. A read-only installation compiles the bundle each time.
 */
import { createRequire } from 'node:module'

// `import` would also load the lazy parts of these modules.
const require = createRequire(import.meta.url)
const { accessSync, constants, readFileSync, renameSync, rmSync, writeFileSync } = require('node:fs')
const { fileURLToPath } = require('node:url')
const { Script } = require('node:vm')
const { crc32 } = require('node:zlib')

/** The build inserts the bundle's digest, because V8 compares only the length of the source. */
const digest = 'BUNDLE_DIGEST'
const filename = fileURLToPath(new URL('BUNDLE_NAME', import.meta.url))
/** A cache holds the functions that one run has used, so frequent commands have their own. */
const command = /^(tx submit|query|cluster status)\b/.exec(process.argv.slice(2, 4).join(' '))?.[0] ?? 'other'
const cacheFile = `${filename}.${[digest, process.version, process.arch, ...command.split(' ')].join('-')}.cache`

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

function writeCache() {
  const temporary = `${filename}.${process.pid}.cache`
  try {
    accessSync(filename, constants.W_OK)
    try {
      const data = script.createCachedData()
      writeFileSync(temporary, Buffer.concat([data, checksumOf(data)]), { flag: 'wx', flush: true, mode: 0o644 })
      renameSync(temporary, cacheFile)
    } finally {
      rmSync(temporary, { force: true })
    }
  } catch {
    // The installation is read-only, or its disk is full.
  }
}

const cachedData = readCache()
const script = new Script(readFileSync(filename, 'latin1'), { filename, ...(cachedData && { cachedData }) })
if ((!cachedData || script.cachedDataRejected) && !process.argv.includes('--help'))
  process.once('exit', (code) => code === 0 && writeCache())

const bundled = { exports: { core: undefined, modules: undefined } }
script.runInThisContext()(bundled, require, import.meta, (/** @type {string} */ name) => import(name))

export const { modules } = bundled.exports
export default bundled.exports.core
