/** Each rule of the protocol specification has a unique identifier, and every cited rule exists. */
import { readdirSync, readFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'

const spec = new URL('../../spec/', import.meta.url)
const pages = ['protocol.md', ...readdirSync(new URL('protocol/', spec)).map((name) => `protocol/${name}`)]
const texts = new Map(pages.map((page) => [page, readFileSync(new URL(page, spec), 'utf8')]))
const rules = [...texts].flatMap(([page, text]) =>
  [...text.matchAll(/^- \*\*(([A-Z]+)-\d+)\.\*\*/gm)].map(([, id = '', prefix = '']) => ({ page, id, prefix })),
)
const ids = rules.map(({ id }) => id)

test('no two rules have the same identifier', () => {
  assert.ok(ids.length > 300, `${ids.length} rules were found`)
  assert.equal(
    ids.filter((id, i) => ids.indexOf(id) !== i),
    [],
  )
})

test('every rule that the specification cites exists', () => {
  const citation = new RegExp(`\\b(?:${[...new Set(rules.map(({ prefix }) => prefix))].join('|')})-\\d+\\b`, 'g')
  const missing = [...texts].flatMap(([page, text]) =>
    (text.match(citation) ?? []).filter((id) => !ids.includes(id)).map((id) => `${page}: ${id}`),
  )
  assert.equal(missing, [])
})

test('the index lists the prefix of every rule next to its page', () => {
  const rows = (texts.get('protocol.md') ?? '').split('\n')
  const unlisted = rules.filter(
    ({ page, prefix }) =>
      !rows.some((row) => row.startsWith('| [') && row.includes(`(${page})`) && row.includes(prefix)),
  )
  assert.equal(unlisted, [])
})

test.run()
