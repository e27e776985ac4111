// runs in CI
// time limit: 300 s
/** The manual's first commands lead from `machine new` to a verified transaction of the administrator. */
import { spawnSync } from 'node:child_process'
import { chmodSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Project } from '../package/packed.js'

const pathOf = (relative: string) => fileURLToPath(new URL(`../../${relative}`, import.meta.url))
const project = new Project(['typescript', '@types/node', 'esbuild'])
const musig = project.write('bin/musig', `#!/bin/sh\nexec node "${join(project.installed, 'bin/run.js')}" "$@"\n`)
chmodSync(musig, 0o755)

function shell(script: string) {
  const PATH = [dirname(musig), pathOf('node_modules/.bin'), process.env['PATH']].join(':')
  const env = { ...process.env, PATH, MUSIG_HOME: join(project.folder, 'home') }
  return spawnSync('sh', ['-ec', script], { cwd: project.folder, env, encoding: 'utf8' })
}

test.after(() => {
  shell('musig cluster rm --cluster counters')
  project.remove()
})

test('six commands are enough, and only the administrator may set a counter', () => {
  const page = readFileSync(pathOf('docs/building/without-the-library.md'), 'utf8')
  const [, block = ''] = /```text\n(.*?)\n```/s.exec(page) ?? []
  assert.ok(block.startsWith('musig machine new '))
  assert.ok(block.split(/[\n;&|]+/).length <= 6, block)
  // The packages are there already, because tests have no registry. This is the rest of the install.
  const first = shell(block.replace('npm install', 'npm run prepare'))
  assert.is(first.status, 0, first.stdout + first.stderr)
  assert.match(first.stdout, /apples is 10 \(verified\)\n$/)
  assert.not.match(first.stderr, 'UNCONFIRMED')

  const other = shell(
    'musig keys gen --kind client --name eve --insecure; node counters/build/client.js set apples 0 eve',
  )
  assert.is(other.status, 1)
  assert.match(other.stdout, 'Failed: only the administrator may set a counter (verified)')

  const up = 'cd counters; musig cluster up --cluster counters --machine dist/machine.js --initial-values'
  assert.is(shell(`${up} initial-values.yaml`).status, 0)
  project.write('counters/other.yaml', 'admin: !publicKey eve\n')
  assert.match(shell(`${up} other.yaml`).stderr, 'already exists, and was not created from other.yaml;')
})

test('the project measures its own state machine', () => {
  const { status, stdout, stderr } = shell('cd counters; npm run -s bench -- --seconds 0.2 --warm-up 0 --json')
  assert.is(status, 0, stdout + stderr)
  const { machine, executed, refused, errors } = JSON.parse(stdout)
  assert.match(machine, /^sha256:/)
  assert.equal([executed > 0, refused, errors], [true, 0, {}])
})

test.run()
