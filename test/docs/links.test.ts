/** Every link from a page to another file of the project, or to a heading, has a target. */
import { existsSync, readdirSync, statSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { anchorsOf, proseOf } from './anchors.js'

const root = fileURLToPath(new URL('../..', import.meta.url))
const pages = [
  'README.md',
  'examples/README.md',
  'examples/auction/README.md',
  'examples/front-running.md',
  'examples/python/README.md',
  'scripts/benchmarks/README.md',
  'scripts/fault-tests/README.md',
  'test/simulation/README.md',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  'SECURITY.md',
  ...['docs', 'spec'].flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' }).map((name) => join(folder, name)),
  ),
].filter((name) => name.endsWith('.md'))

/** The broken links of a page, one line each. */
function broken(page: string): string[] {
  const path = join(root, page)
  return [...proseOf(path).matchAll(/\]\(([^)\s]+)\)/g)].flatMap(([, link = '']) => {
    if (/^[a-z]+:/.test(link)) return []
    const [file = '', anchor] = link.split('#')
    const target = file === '' ? path : join(dirname(path), decodeURIComponent(file))
    if (!existsSync(target)) return [`${page}: ${link} is not there`]
    if (anchor === undefined || !target.endsWith('.md') || statSync(target).isDirectory()) return []
    return anchorsOf(target).has(anchor) ? [] : [`${page}: ${link}: ${relative(root, target)} has no such heading`]
  })
}

test('every link has a target', () => {
  assert.ok(pages.length > 20)
  assert.equal(pages.flatMap(broken), [])
})

test.run()
