// runs in CI
/**
 * A `~/` that the shell did not expand means the home folder, in every flag and argument that names
 * a file or folder.
 */
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { pathOf } from '../../../src/lib/tools/cli/path-flags.js'
import { sinkFlag } from '../../../src/lib/tools/cli/transaction-sink-flag.js'
import { Bench } from '../../commands/musig.js'

type Parse = (typed: string, context: object, options: object) => Promise<unknown>
interface Named {
  parse: Parse
  helpValue?: string
}
interface Manifest {
  commands: Record<string, { relativePath: string[] }>
}

const home = homedir()

test('a tilde expands only to the home folder of the current user', () => {
  assert.equal(['~', '~/a b', '~bob/x', './~/x', 'a~/', ''].map(pathOf), [
    home,
    `${home}/a b`,
    '~bob/x',
    './~/x',
    'a~/',
    '',
  ])
})

test('a name with accents is found in composed and in decomposed letters', () => {
  const bench = new Bench()
  try {
    const [composed, decomposed] = ['é', 'e\u0301'].map((letter) => join(bench.folder, `zo${letter}.json`))
    assert.ok(composed && decomposed)
    assert.is(pathOf(decomposed), decomposed)
    writeFileSync(composed, '')
    assert.equal(
      [composed, decomposed].map(pathOf).map((path) => readFileSync(path, 'utf8')),
      ['', ''],
    )
    rmSync(composed)
    writeFileSync(decomposed, '')
    assert.equal(
      [composed, decomposed].map(pathOf).map((path) => readFileSync(path, 'utf8')),
      ['', ''],
    )
  } finally {
    bench.remove()
  }
})

test('every file or folder flag of every command expands a tilde', async () => {
  const root = new URL('../../../', import.meta.url)
  const { commands } = JSON.parse(readFileSync(new URL('oclif.manifest.json', root), 'utf8')) as Manifest
  let checked = 0
  for (const [id, { relativePath }] of Object.entries(commands)) {
    if (relativePath[0] !== 'dist') continue
    const command = (
      (await import(new URL(relativePath.join('/'), root).href)) as {
        default: { flags: object; baseFlags: object; args: object }
      }
    ).default
    const flags = Object.entries({ ...command.baseFlags, ...command.flags }) as [string, Named][]
    const args = Object.entries(command.args) as [string, Named][]
    const naming = [
      ...flags.filter(([, { helpValue = '' }]) => /^(FILE|DIR)/.test(helpValue)),
      ...args.filter(([name]) => name === 'file'),
    ]
    for (const [name, { parse }] of naming) {
      assert.is(await parse('~/x', {}, {}), `${home}/x`, `${id} ${name}`)
      checked++
    }
  }
  assert.ok(checked > 40, String(checked))
})

test('the file paths of sinks expand a tilde', async () => {
  const parse = sinkFlag.sink.parse as unknown as Parse
  for (const [typed, meant] of [
    ['jsonl:~/x.jsonl,name=a', `jsonl:${home}/x.jsonl,name=a`],
    ['postgres:@~/url,password-file=~/p', `postgres:@${home}/url,password-file=${home}/p`],
    ['webhook:https://example.com/~/x,secret-file=~/s', `webhook:https://example.com/~/x,secret-file=${home}/s`],
  ] as const)
    assert.is(await parse(typed, {}, {}), meant)
})

test('MUSIG_HOME and the path of a custom state machine expand a tilde', async () => {
  const bench = new Bench()
  try {
    const env = { HOME: bench.folder, MUSIG_HOME: '~/state', MUSIG_PASSPHRASE_FILE: '~/pass' }
    bench.file('pass', 'long enough')
    const { code, stderr } = await bench.process(['keys', 'gen', '--name', 'a', '--kind', 'client'], { env })
    assert.is(code, 0, stderr)
    assert.ok(readFileSync(`${bench.folder}/state/keys/a.json`, 'utf8'))
    const up = await bench.process(['cluster', 'up', '--machine', '~/none.js'], { env })
    assert.match(up.stderr, new RegExp(`${bench.folder}/none.js`))
  } finally {
    bench.remove()
  }
})

test.run()
