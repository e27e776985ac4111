/** Bundles the state machine, the page, and the programs for Node into dist/. */
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { build as buildPage } from 'vite'

export const MACHINE = 'dist/machine.js'

/** @type {Record<string, import('esbuild').BuildOptions>} */
export const bundles = {
  machine: {
    entryPoints: ['src/machine/machine.ts'],
    // This statement selects the sandbox, and limits the work of each call. Raise the steps only as
    // far as your operations need, because a faulty signer can order thousands that use them all.
    banner: { js: "import 'musig:sandbox?steps=20000000';" },
    platform: 'neutral',
    mainFields: ['module', 'main'],
    // Libraries read this variable, and the sandbox has no `process`.
    define: { 'process.env.NODE_ENV': '"production"' },
    // With this map, exceptions name the lines of the TypeScript files.
    sourcemap: 'inline',
    sourcesContent: false,
    // The bundle names its source files. The real path of a linked package would make the digest
    // depend on the project's folder, and operators could not compare their builds.
    preserveSymlinks: true,
  },
  server: { entryPoints: ['src/server/main.ts'], platform: 'node', packages: 'external', sourcemap: 'inline' },
  tests: { entryPoints: ['src/tests/*.test.ts'], platform: 'node', packages: 'external', sourcemap: 'inline' },
}

/** @type {import('esbuild').BuildOptions} */
export const shared = { bundle: true, format: 'esm', target: 'es2023', outdir: 'dist', entryNames: '[name]' }

/** Returns the name by which a cluster's manifest refers to the built state machine. */
export function machineDigest() {
  return `sha256:${createHash('sha256').update(readFileSync(MACHINE)).digest('hex')}`
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  // esbuild prints its errors itself.
  for (const bundle of Object.values(bundles)) await build({ ...shared, ...bundle }).catch(() => process.exit(1))
  await buildPage({ logLevel: 'warn' })
  console.log(`${MACHINE} has the digest ${machineDigest()}`)
}
