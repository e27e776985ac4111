// runs in CI
/** What a new user sees of `keys gen` on a terminal, and of `cluster up`. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { shellWord } from '../../src/lib/base/errors.js'
import { checkOpenFileLimit } from '../../src/lib/tools/cluster/local/check-open-file-limit.js'
import { skipped } from '../skip.js'
import { Bench, jsonOf } from './musig.js'

const BIN = fileURLToPath(new URL('../../bin/run.js', import.meta.url))
const bench = new Bench()
const { MUSIG_PASSPHRASE_FILE: _, ...inherited } = process.env
const env = { ...inherited, MUSIG_HOME: bench.home, NO_COLOR: '1', SHELL: '/bin/sh' }

test.after(async () => {
  await bench.here(['cluster', 'down'])
  bench.remove()
})

if (!/util-linux/.test(spawnSync('script', ['--version'], { encoding: 'utf8' }).stdout ?? ''))
  skipped(1, 'there is no script command from util-linux', 'script')
else
  test('Enter at the prompt of keys gen chooses a random passphrase', async () => {
    const command = `exec ${[process.execPath, BIN, 'keys', 'gen'].map(shellWord).join(' ')}`
    const child = spawn('script', ['-qec', command, '/dev/null'], { env })
    let output = ''
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      const hasAsked = output.includes('Passphrase')
      output += text
      if (!hasAsked && output.includes('Passphrase')) child.stdin.write('\r')
    })
    assert.equal(await once(child, 'close'), [0, null], output)
    assert.is(readdirSync(join(bench.home, 'passphrases')).filter((name) => name !== '.gitignore').length, 1)
    assert.match(readFileSync(join(bench.home, 'keys', 'signer-0.json'), 'utf8'), '"kdf"')
    assert.is((await bench.here(['sign', 'hello', '--key', 'signer-0'])).code, 0)
  })

test('below the limit on open files, cluster up names ulimit -n and creates nothing', () => {
  for (const limit of [40, 256, 400]) {
    const words = [process.execPath, BIN, 'cluster', 'up', '-n', '31', '--pack', '16']
    const shell = ['-c', `ulimit -n ${limit} && exec "$@"`, 'sh', ...words]
    const { status, stderr } = spawnSync('sh', shell, { env, encoding: 'utf8' })
    assert.is(status, 2, stderr)
    assert.match(stderr, new RegExp(`^.*\nError: a process may open only ${limit} files .* ulimit -n 2048\n$`))
    assert.not.ok(existsSync(join(bench.home, 'clusters', 'default')))
  }
  for (const pack of [1, 8, 16, 31]) checkOpenFileLimit(31, pack, 512)
})

test('cluster up prints at most eight lines, and cluster status has the caveats', async () => {
  const keys = join(bench.folder, 'keys')
  await bench.here(['keys', 'gen', '--insecure', '--out', keys])
  const up = ['cluster', 'up', '-n', '4', '--pack', '4', '--keys', keys]
  const { code, stdout, stderr } = await bench.process(up, { env: { COLUMNS: '80' } })
  assert.is(code, 0, stderr)
  assert.ok((stderr + stdout).trimEnd().split('\n').length <= 8, stderr + stdout)
  assert.match(stdout, /4 signers, quorum 3.*Byzantine.*^Next:\s+musig tx /ms)
  const [own] = jsonOf(await bench.here([...up, '--json']))['ownKeys'] as { signer: number }[]
  assert.match(stdout, `Your key belongs to signer ${own?.signer}.`)
  assert.not.match(stdout, 'signer-0')
  const status = await bench.here(['cluster', 'status'])
  assert.match(status.stdout, /^The signers share one process;.*^The cluster’s files are in /ms)
})

test('cluster replace takes the ranges that the advice on faults prints', async () => {
  await bench.refused(['cluster', 'replace', '2-4'], 2, 'BAD_INPUT', /not include signer 4, so nothing was replaced/)
  await bench.refused(['cluster', 'replace', '1,2', '--name', 'eve'], 2, 'BAD_INPUT', /one new signer/)
  const outcome = await bench.here(['cluster', 'replace', '1-2', '--json'])
  assert.is(outcome.code, 0, outcome.stdout)
  const { replacements, replaced, signer } = jsonOf(outcome)
  const pairs = (replacements as Record<string, number>[]).map((one) => `${one['replaced']} by ${one['signer']}`)
  assert.equal([pairs, replaced, signer], [['1 by 4', '2 by 5'], 2, 5])
})

test.run()
