/** Compiles src/lib/base/lattice-hash.wat to a module that any bundle can include. */
import { readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import loadWabt from 'wabt'

const FOLDER = new URL('../../src/lib/base/', import.meta.url)

/** Returns the WebAssembly binary in hex. */
export async function compileLatticeHash(): Promise<string> {
  const module = (await loadWabt()).parseWat(
    'lattice-hash.wat',
    readFileSync(new URL('lattice-hash.wat', FOLDER), 'utf8'),
  )
  module.validate()
  return Buffer.from(module.toBinary({}).buffer).toString('hex')
}

if (process.argv[1] === fileURLToPath(import.meta.url))
  writeFileSync(
    new URL('lattice-hash-wasm.ts', FOLDER),
    `/** The compiled form of lattice-hash.wat. scripts/generators/lattice-hash-wasm.ts writes this file. */
export const LATTICE_HASH_WASM: string =
  '${await compileLatticeHash()}'
`,
  )
