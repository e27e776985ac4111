/** Bundles the state machine and everything that it imports into the one file that nodes run. */
import { build } from 'esbuild'

await build({
  entryPoints: ['src/machine.ts'],
  outfile: 'dist/machine.js',
  // This statement selects the sandbox, and limits the work of each call. Raise the steps only as far
  // as your transactions need, because a faulty signer can order thousands that use them all.
  banner: { js: "import 'musig:sandbox?steps=20000000';" },
  bundle: true,
  format: 'esm',
  platform: 'neutral',
  mainFields: ['module', 'main'],
  target: 'es2023',
  // Libraries read this variable, and the sandbox has no `process`.
  define: { 'process.env.NODE_ENV': '"production"' },
  // With this map, exceptions name the lines of the TypeScript files.
  sourcemap: 'inline',
  sourcesContent: false,
}).catch(() => process.exit(1))
