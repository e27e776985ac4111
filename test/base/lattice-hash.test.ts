/** The lattice hash is the same with and without WebAssembly SIMD. */
import { execFileSync } from 'node:child_process'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { compileLatticeHash } from '../../scripts/generators/lattice-hash-wasm.js'
import { toHex } from '../../src/lib/base/bytes.js'
import { sha256OfText } from '../../src/lib/base/hash.js'
import { addWithoutSimd, LatticeHash } from '../../src/lib/base/lattice-hash.js'
import { loadSimdAddition } from '../../src/lib/base/lattice-hash-simd.js'
import { LATTICE_HASH_WASM } from '../../src/lib/base/lattice-hash-wasm.js'
import { freshSeed } from '../fresh-seed.js'

test('the committed binary is compiled from the text', async () => {
  assert.is(LATTICE_HASH_WASM, await compileLatticeHash(), 'run scripts/generators/lattice-hash-wasm.ts')
})

test('SIMD and plain JavaScript give the same sum after each element', () => {
  const addWithSimd = loadSimdAddition()
  assert.ok(addWithSimd)
  const seed = freshSeed(1_000_000)
  const elements = Array.from({ length: 300 }, (_, i) => sha256OfText(`${seed}/${i}`))
  const [simd, plain] = [new Int32Array(512), new Int32Array(512)]
  for (const element of ['00'.repeat(32), 'ff'.repeat(32), ...elements]) {
    addWithSimd(simd, element)
    addWithoutSimd(plain, element)
    assert.ok(Buffer.from(simd.buffer).equals(Buffer.from(plain.buffer)), element)
  }
})

test('a platform without WebAssembly computes the same hash', () => {
  const [element, hash] = [sha256OfText('element'), new LatticeHash()]
  hash.add(element)
  const script = `
    const { LatticeHash } = await import('${new URL('../../src/lib/base/lattice-hash.ts', import.meta.url)}')
    delete globalThis.WebAssembly
    const hash = new LatticeHash()
    hash.add('${element}')
    process.stdout.write(hash.encode())`
  assert.is(
    toHex(execFileSync(process.execPath, ['--import', 'tsx', '--input-type=module', '-e', script])),
    toHex(hash.encode()),
  )
})

test.run()
