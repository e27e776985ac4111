/**
 * Every page of the documentation that a comment, a message, a help text or a template cites
 * exists, and has the cited section. A citation has one of the forms `protocol/recovery.md`,
 * `docs/api.md#proofs` and `operating/storage.md, *Backups*`.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { anchorsOf, headingsOf } from './anchors.js'

const root = fileURLToPath(new URL('../..', import.meta.url))
const IGNORED = /(^|\/)(node_modules|dist|fixtures|__pycache__)\/|^examples\/.*\/build\//
const files = ['bin', 'examples', 'scripts', 'spec', 'src', 'templates', 'test']
  .flatMap((folder) => readdirSync(join(root, folder), { recursive: true, withFileTypes: true }))
  .filter((entry) => entry.isFile())
  .map((entry) => relative(root, join(entry.parentPath, entry.name)))
  .filter((file) => !IGNORED.test(file) && !/^spec\/.*\.md$/.test(file) && file !== 'test/docs/references.test.ts')

const CITATION = /(?<![\w${}*./-])([\w./-]*[a-z\d]\.md)\b(?:#([\w-]+)|, \*([^*]+)\*)?/g
/** Files that the scripts write outside the documentation, and the pages of LevelDB's sources. */
const NOT_A_PAGE = /(^|\/)tmp\/|\.release-check\.md$|^doc\//

/** The places in which a page may lie. The generators' links start from the pages that they write. */
function placesOf(page: string, file: string): string[] {
  const inDocs = page.replace(/^(.*\/)?docs\//, '')
  const isGenerated = /^(scripts\/generators|scripts\/benchmarks|test\/docs|src)\//.test(file)
  return [
    join(root, 'docs', inDocs),
    join(root, 'spec', page),
    join(root, dirname(file), page),
    ...(page.includes('/') ? [join(root, page)] : []),
    ...(isGenerated ? [join(root, 'docs/reference', page)] : []),
  ]
}

/** The citations of a file, each with its problem if it has one. */
function citationsIn(file: string): (string | undefined)[] {
  const text = readFileSync(join(root, file), 'utf8')
  if (!text.includes('.md')) return []
  const joinedComments = text.replace(/\n\s*(?:\*|\/\/)\s/g, ' ')
  return [...joinedComments.matchAll(CITATION)].map(([, page = '', anchor, heading]) => {
    if (NOT_A_PAGE.test(page)) return undefined
    const path = placesOf(page, file).find((place) => existsSync(place))
    if (path === undefined) return `${file}: ${page} is not there`
    if (anchor !== undefined && !anchorsOf(path).has(anchor)) return `${file}: ${page} has no anchor “${anchor}”`
    if (heading !== undefined && !headingsOf(path).includes(heading))
      return `${file}: ${page} has no heading “${heading}”`
    return undefined
  })
}

test('every page and section that the code cites exists', () => {
  const citations = files.flatMap(citationsIn)
  assert.ok(citations.length > 500, `${citations.length} citations`)
  assert.is(citations.filter((problem) => problem !== undefined).join('\n'), '')
})

test.run()
