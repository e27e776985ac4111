/** Deployed signers run with the same flags of Node as those of a local cluster. */
import { readFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { claimNodeFlags, SINGLE_SIGNER_FLAGS } from '../../src/lib/system/node-flags.js'

const template = (name: string) => readFileSync(new URL(`../../templates/${name}`, import.meta.url), 'utf8')

test('the image and the systemd unit pass the flags', () => {
  const entryPoint: unknown = JSON.parse(/^ENTRYPOINT (.*)/m.exec(template('Dockerfile'))?.[1] ?? '')
  assert.equal(entryPoint, ['node', ...SINGLE_SIGNER_FLAGS, '/musig/bin/run.js'])
  assert.match(template('musig-signer@.service'), `\nEnvironment="NODE_OPTIONS=${SINGLE_SIGNER_FLAGS.join(' ')}"\n`)
})

test('a signer names the flags that it lacks, and does not pass its own on', () => {
  assert.equal(claimNodeFlags(SINGLE_SIGNER_FLAGS, { env: {}, execArgv: [] }), SINGLE_SIGNER_FLAGS)
  const env = { NODE_OPTIONS: '--v8-pool-size=1 --max-old-space-size=900' }
  assert.equal(claimNodeFlags(SINGLE_SIGNER_FLAGS, { env, execArgv: ['--max-semi-space-size=8'] }), [])
  assert.is(env.NODE_OPTIONS, '--max-old-space-size=900')
})

test.run()
