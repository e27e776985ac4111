/** `-h` fits a screen of 80 columns and 24 lines, and `--help` has everything. */
import { readFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { EVERYDAY_FLAGS } from '../../src/lib/tools/cli/everyday-flags.js'
import { Bench } from './musig.js'

const bench = new Bench()
test.after(() => bench.remove())

const { commands } = JSON.parse(readFileSync(new URL('../../oclif.manifest.json', import.meta.url), 'utf8')) as {
  commands: Record<string, { flags: Record<string, { required?: boolean }>; examples: unknown[] }>
}

async function shortHelp(id: string): Promise<string> {
  const { code, stdout } = await bench.here([...id.split(':').filter((word) => word !== ''), '-h'])
  const lines = stdout.trimEnd().split('\n')
  const height = lines.reduce((sum, line) => sum + Math.ceil((line.length || 1) / 80), 0)
  assert.ok(code === 0 && height < 24, `${id} has ${height} lines:\n${stdout}`)
  const tooWide = lines.filter((line) => line.length > 80 && !line.includes('musig '))
  assert.equal(tooWide, [])
  return stdout
}

test('-h of every command fits, with its required flags and up to three examples', async () => {
  for (const [id, { flags, examples }] of Object.entries(commands)) {
    const help = await shortHelp(id)
    assert.is(/\nExamples:\n(.*?)\n\n/s.exec(help)?.[1]?.split('\n').length, Math.min(3, examples.length), id)
    for (const [name, { required }] of Object.entries(flags)) if (required) assert.match(help, `--${name} `)
  }
})

test('-h of the program and of every topic fits, and names all commands', async () => {
  const root = await shortHelp('')
  for (const [topic = '', verb] of Object.keys(commands).map((id) => id.split(':'))) {
    assert.match(root, topic)
    if (verb !== undefined) assert.match(await shortHelp(topic), new RegExp(`\\s${verb}[ ,\\n]`))
  }
})

test('-h shows all everyday flags, and --help also has the others', async () => {
  for (const [id, entries] of Object.entries(EVERYDAY_FLAGS))
    for (const [name = ''] of entries.map((entry) => entry.split(' ')))
      assert.match(await shortHelp(id), new RegExp(`^ {2}(-., )?--?${name} `, 'm'), `${id} ${name}`)
  assert.match(await shortHelp('cluster:up'), /--count.*--keys.*--pack/s)
  assert.not.match(await shortHelp('cluster:up'), '--fanout')
  assert.match((await bench.process(['cluster', 'up', '--help'])).stdout, '--fanout')
})

test('--help of a large topic lists each of its commands once, under several headings', async () => {
  for (const topic of ['cluster', 'verify', 'manifest']) {
    const { stdout } = await bench.here([topic, '--help'])
    const listed = [...stdout.matchAll(new RegExp(`^ {2}${topic} (\\S+) {2}`, 'gm'))].map(
      ([, verb]) => `${topic}:${verb}`,
    )
    const all = Object.keys(commands).filter((id) => id.startsWith(`${topic}:`))
    assert.equal(listed.sort(), all.sort())
    assert.ok(stdout.split(new RegExp(`^[A-Z ]+\\n {2}${topic} `, 'm')).length > 3, stdout)
  }
})

test.run()
