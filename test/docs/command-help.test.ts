/** The help of a command says what it does in a few lines, and leaves the rules to a page that it names. */
import { existsSync, readFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'

/** About five lines of a wide terminal. */
const MAX_WORDS = 80

const root = new URL('../../', import.meta.url)
const manifest = JSON.parse(readFileSync(new URL('oclif.manifest.json', root), 'utf8')) as {
  commands: Record<string, { description?: string }>
}
const descriptions = Object.entries(manifest.commands).map(([id, { description = '' }]) => ({ id, description }))

test(`no description has more than ${MAX_WORDS} words`, () => {
  assert.ok(descriptions.length > 50)
  const tooLong = descriptions.filter(({ description }) => description.split(/\s+/).length > MAX_WORDS)
  assert.is(tooLong.map(({ id }) => id).join(', '), '')
})

test('every description names a page, and only pages that exist', () => {
  const faulty = descriptions.filter(({ description }) => {
    const pages = description.match(/docs\/[\w/-]+\.md/g) ?? []
    return pages.length === 0 || !pages.every((page) => existsSync(new URL(page, root)))
  })
  assert.is(faulty.map(({ id }) => id).join(', '), '')
})

test.run()
