// runs in CI
/** `tx submit` starts from a bundle of its own, and behaves as in the bundle of all commands. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Bench } from './musig.js'

const bench = new Bench()
test.after(() => bench.remove())

test('both bundles report the same errors', async () => {
  for (const words of [['--unknown'], ['hello', '--json']]) {
    const args = ['tx', 'submit', ...words]
    assert.equal(await bench.process(args), await bench.here(args))
  }
})

test('both help flags print the help', async () => {
  for (const flag of ['--help', '-h'])
    assert.match((await bench.process(['tx', 'submit', 'hello', flag])).stdout, /^USAGE$|^Usage: musig tx submit/m)
})

test('both bundles have the same default home, and the small one loads no plugin', async () => {
  const env = { MUSIG_HOME: '', XDG_DATA_HOME: bench.folder, DEBUG: 'oclif*' }
  mkdirSync(join(bench.folder, 'musig/clusters/elsewhere'), { recursive: true, mode: 0o700 })
  writeFileSync(join(bench.folder, 'musig/clusters/elsewhere/cluster.json'), '')
  const small = await bench.process(['tx', 'submit', 'hello'], { env })
  const large = await bench.process(['tx:submit', 'hello'], { env })
  for (const { stderr } of [small, large]) assert.match(stderr, 'there are: elsewhere')
  assert.match(large.stderr, 'plugin-autocomplete')
  assert.not.match(small.stderr, 'plugin-autocomplete')
})

test.run()
