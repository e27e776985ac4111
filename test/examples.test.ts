/** The examples behave as the README describes, and its diagram matches the generated one. */
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { glossaryDiagrams } from '../scripts/generators/glossary-diagrams.js'
import { drawOrderSvg } from '../src/lib/inspect/order/order-svg.js'
import { deriveFromVotes } from '../src/lib/inspect/order/votes-file.js'

const read = (path: string): string => readFileSync(fileURLToPath(new URL(`../${path}`, import.meta.url)), 'utf8')

test('five signers commit a fast batch, resolve a disagreement in phase 3, and reach one order', () => {
  const { order, components, batches } = deriveFromVotes(JSON.parse(read('examples/five-signers.json')))
  assert.equal(order, ['T1', 'T2', 'T3', 'T4'])
  assert.equal(components, [['T1'], ['T2', 'T3'], ['T4']])
  assert.equal(
    batches.map(({ path }) => path),
    ['fast', 'slow', 'slow', 'fast'],
  )
})

test('the README’s diagram is up to date', () => {
  const drawn = drawOrderSvg(deriveFromVotes(JSON.parse(read('examples/five-signers.json'))))
  assert.is(read('docs/images/five-signers.svg').trim(), drawn.trim())
})

for (const [name, drawn] of Object.entries(glossaryDiagrams()))
  test(`the glossary diagram ${name} is up to date (if not, run scripts/generators/glossary-diagrams.ts)`, () =>
    assert.is(read(`docs/images/${name}`).trim(), drawn.trim()))

test.run()
