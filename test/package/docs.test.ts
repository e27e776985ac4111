/**
 * docs/reference/library.md matches the docstrings and examples, and every docstring example uses
 * only existing names.
 */
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { libraryPage } from '../../scripts/generators/library-page.js'
import { exportsOf } from '../../scripts/generators/package-exports.js'
import * as library from '../../src/index.js'

const page = readFileSync(fileURLToPath(new URL('../../docs/reference/library.md', import.meta.url)), 'utf8')

test('docs/reference/library.md is up to date', () => {
  assert.ok(
    page === libraryPage(),
    'it is not: run node scripts/build/build.mjs && node --import tsx scripts/generators/library-page.ts',
  )
})

test('every value that is exported is on the page as a function, class or constant', () => {
  const all = exportsOf('index')
  for (const name of Object.keys(library))
    assert.ok(['function', 'class', 'const'].includes(all.get(name)?.kind ?? ''), `${name} is on no page`)
  const values = [...all.values()].filter(({ kind }) => kind !== 'type' && kind !== 'interface')
  assert.equal(values.map(({ name }) => name).sort(), Object.keys(library).sort())
})

test('the page has every value and type that any entry point in package.json exports', async () => {
  const root = new URL('../../', import.meta.url)
  const { exports } = JSON.parse(readFileSync(new URL('package.json', root), 'utf8'))
  const generated = libraryPage()
  for (const [path, target] of Object.entries<{ default: string; types: string }>(exports)) {
    if (path.endsWith('.json')) continue
    const values = Object.keys(await import(new URL(target.default, root).href))
    const declarations = readFileSync(new URL(target.types, root), 'utf8')
    const lists = declarations.match(/^export (?:type )?\{[^}]*\}/gm) ?? []
    const listed = lists.join().match(/\w+(?=,|\s*\})/g) ?? []
    const declared = declarations.match(/(?<=^export (?:type|interface) )\w+/gm) ?? []
    assert.ok(values.length > 0, path)
    for (const name of [...values, ...listed, ...declared])
      assert.ok(generated.includes(`### ${name}\n`) || generated.includes(`\n| \`${name}\` |`), `${path}: ${name}`)
  }
})

/** The names that are built into the language. */
const LANGUAGE = new Set([
  'ArrayBuffer',
  'Uint8Array',
  'Promise',
  'AbortSignal',
  'Iterable',
  'AsyncIterable',
  'Record',
  'Readonly',
  'ReadonlyMap',
  'ReadonlySet',
  'Map',
  'Set',
  'Partial',
  'Pick',
  'Omit',
  'Extract',
  'Error',
  'P',
  'T',
])

test('every type that an export refers to is also exported', () => {
  for (const entry of ['pure', 'index']) {
    const all = exportsOf(entry)
    for (const { name, text } of all.values()) {
      const code = text.replace(/\/\*[\s\S]*?\*\//g, '').replace(/'[^']*'/g, '')
      for (const [type] of code.matchAll(/\b[A-Z]\w*\b/g))
        assert.ok(
          all.has(type) || LANGUAGE.has(type),
          `${entry}: ${type} stands in ${name} and is not exported: add it to src/${entry}.ts`,
        )
    }
  }
})

test('no docstring of an export refers to sections or files that a reader does not have', () => {
  assert.not.match(page, /§|\bseed\.md|protocol\.md\/shared/)
})

test('the results stated in the examples are correct', () => {
  for (const { example, name } of exportsOf('pure').values()) {
    const [, code, expected] = /^(.*\)(?:\.\w+)?) \/\/ (.*)$/.exec(example ?? '') ?? []
    if (code === undefined || expected === undefined) continue
    const names = Object.keys(library)
    const evaluate = (text: string): unknown => new Function(...names, `return (${text})`)(...Object.values(library))
    assert.equal(evaluate(code), evaluate(expected), `the example of ${name}`)
  }
})

test.run()
