/** The esbuild settings with which a project from `musig machine new` bundles its state machine. */
import type { BuildOptions } from 'esbuild'

export const bundleOptions = {
  banner: { js: "import 'musig:sandbox?steps=20000000';" },
  bundle: true,
  format: 'esm',
  platform: 'neutral',
  mainFields: ['module', 'main'],
  target: 'es2023',
} satisfies BuildOptions
