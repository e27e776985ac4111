/** Bundles the state machine, the back end and the tests into dist/. */
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { build } from 'esbuild'

// With the map, exceptions name the lines of the TypeScript files.
const shared = {
  bundle: true,
  format: 'esm',
  target: 'es2023',
  sourcemap: 'inline',
  outdir: 'dist',
  entryNames: '[name]',
}
const bundles = [
  {
    entryPoints: ['src/machine/machine.ts'],
    // This statement selects the sandbox, and limits the work of each call. Raise the steps only as
    // far as your operations need, because a faulty signer can order thousands that use them all.
    banner: { js: "import 'musig:sandbox?steps=20000000';" },
    platform: 'neutral',
    mainFields: ['module', 'main'],
    // Libraries read this variable, and the sandbox has no `process`.
    define: { 'process.env.NODE_ENV': '"production"' },
    sourcesContent: false,
    // The real path of a linked package would make the digest depend on the project's folder.
    preserveSymlinks: true,
  },
  { entryPoints: ['src/server/main.ts', 'src/tests/*.test.ts'], platform: 'node', packages: 'external' },
]

// esbuild prints its errors itself.
for (const bundle of bundles) await build({ ...shared, ...bundle }).catch(() => process.exit(1))
const digest = createHash('sha256').update(readFileSync('dist/machine.js')).digest('hex')
console.log(`dist/machine.js has the digest sha256:${digest}`)
