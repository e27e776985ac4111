/** Bundles the state machine and everything that it imports into the one file that nodes run. */
import { build } from 'esbuild'

await build({
  entryPoints: ['src/machine.ts'],
  outfile: 'dist/machine.js',
  // This statement selects the sandbox. It can also set budgets: 'musig:sandbox?steps=500000000'.
  banner: { js: "import 'musig:sandbox';" },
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
