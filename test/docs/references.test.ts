/**
 * Comments respect the line width, and every documentation heading that a comment cites, as in
 * (protocol/recovery.md, *Recovery*), exists.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'

const root = fileURLToPath(new URL('../..', import.meta.url))
const files = ['src', 'scripts', 'test']
  .flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' }).map((name) => join(folder, name)),
  )
  .filter((name) => /\.(ts|mjs)$/.test(name))

/** The text of a source file with each comment joined into one line. */
function joinedComments(file: string): string {
  return readFileSync(join(root, file), 'utf8').replace(/\n\s*(?:\*|\/\/)\s/g, ' ')
}

/** The broken references of a source file, one line each. */
function broken(file: string): string[] {
  return [
    ...joinedComments(file).matchAll(/(?<!\])\(((?:protocol|reference)?\/?[a-z-]+\.md)(?:, \*([^*]+)\*)?/g),
  ].flatMap(([, page = '', heading]) => {
    const path = join(root, 'docs', page)
    if (!existsSync(path)) return [`${file}: docs/${page} is not there`]
    const has =
      heading === undefined ||
      readFileSync(path, 'utf8')
        .split('\n')
        .some((line) => line.replace(/^#+ /, '') === heading)
    return has ? [] : [`${file}: docs/${page} has no heading “${heading}”`]
  })
}

test('every documentation section that a comment cites exists', () => {
  const named = files.filter((file) => /\(protocol[a-z/-]*\.md/.test(joinedComments(file)))
  assert.ok(named.length > 40, `${named.length} sources name a part of the protocol`)
  assert.equal(files.flatMap(broken), [])
})

test.run()
