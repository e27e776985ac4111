/** Bundles the state machine, the page, and the programs for Node into dist/. */
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'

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
  },
  page: { entryPoints: ['src/page/page.ts'], platform: 'browser', minify: true },
  node: {
    entryPoints: ['src/server/main.ts', 'src/tests/*.test.ts'],
    platform: 'node',
    packages: 'external',
    sourcemap: 'inline',
  },
}

/** @type {import('esbuild').BuildOptions} */
export const shared = { bundle: true, format: 'esm', target: 'es2023', outdir: 'dist', entryNames: '[name]' }

if (process.argv[1] === fileURLToPath(import.meta.url))
  await Promise.all(Object.values(bundles).map((bundle) => build({ ...shared, ...bundle }))).catch(() =>
    process.exit(1),
  )
