// time limit: 600 s
/**
 * Every block of spec/protocol/reading-a-certificate.md runs, with the packed package, and prints
 * what the page shows.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { withOutputs } from '../../scripts/generators/doc-block-outputs.js'
import { Project } from './packed.js'

const page = readFileSync(
  fileURLToPath(new URL('../../spec/protocol/reading-a-certificate.md', import.meta.url)),
  'utf8',
)
const project = new Project()
test.after(() => project.remove())
const renewed = (text: string) =>
  withOutputs(text, join(project.installed, 'examples', 'certificates'), join(project.installed, 'bin', 'run.js'))

test('the chapter matches the output of its code', () => {
  const again = renewed(page)
  assert.ok((page.match(/^```text$/gm) ?? []).length >= 15, 'its outputs are there')
  assert.is(
    again,
    page,
    'if this is meant: node --import tsx scripts/generators/doc-block-outputs.ts spec/protocol/reading-a-certificate.md examples/certificates',
  )
})

test('no code block of the chapter fails or prints different output', () => {
  const outputs = [...page.matchAll(/^```text\n([\s\S]*?)^```/gm)].map(([, output]) => output).join('')
  assert.not.match(outputs, /DIFFERS|INVALID/)
  assert.is((outputs.match(/: false$/gm) ?? []).length, 1, 'one check fails, on purpose')
})

test('changed output and code that throws are detected', () => {
  const block = (code: string, output: string) => `\`\`\`js\n${code}\n\`\`\`\n\n\`\`\`text\n${output}\n\`\`\`\n`
  assert.is(renewed(block('console.log(1 + 1)', '3')), block('console.log(1 + 1)', '2'))
  assert.throws(() => renewed(block("throw new Error('planted')", '')), /planted/)
})

test.run()
