/**
 * `npm run demo` with four signers: it shows what it promises, succeeds, and leaves nothing behind,
 * also when it is interrupted.
 */
// time limit: 300 s
import { spawn } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'

const DEMO = fileURLToPath(new URL('../../scripts/demo.mjs', import.meta.url))
const folder = mkdtempSync(join(tmpdir(), 'musig-demo-test-'))
test.after(() => rmSync(folder, { recursive: true, force: true }))

/** Runs the demo and interrupts it once it has printed `stopAt`. */
function demo(stopAt?: string): Promise<{ code: number | null; text: string }> {
  const child = spawn(process.execPath, [DEMO, '-n', '4'], {
    env: { ...process.env, NO_COLOR: '1', TMPDIR: folder },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  let text = ''
  let stopped = false
  const hear = (part: string) => {
    text += part
    if (stopAt === undefined || stopped || !text.includes(stopAt)) return
    stopped = true
    child.kill('SIGINT')
  }
  child.stdout.setEncoding('utf8').on('data', hear)
  child.stderr.setEncoding('utf8').on('data', hear)
  return new Promise((resolve) => child.once('close', (code) => resolve({ code, text })))
}

test('every part is shown with its command, and the evidence verifies with the cluster down', async () => {
  const { code, text } = await demo()
  assert.is(code, 0, text)
  for (const command of [
    'cluster up -n 4',
    'tx submit --batch',
    'inspect timeline',
    'query accounts',
    'inspect tree',
    'inspect order',
    'inspect sig',
    'cluster provoke',
    'inspect faults',
    'cluster down',
    'verify evidence',
  ])
    assert.ok(text.includes(`$ musig ${command}`), command)
  assert.match(text, /6 on the fast path, 0 on the slow path/)
  assert.match(text, /1 succeeded, 1 failed \(ordered, but declined by the state machine\)/)
  const via = [...text.matchAll(/^ +\d+ +(\d+) {2}[0-9a-f]{8} {2}/gm)].map(([, signer]) => signer)
  assert.is(new Set(via).size, 4, 'transactions go through all signers, so that some meet')
  assert.match(text, /"sum": 600/)
  assert.match(text, /^T3 depends on T[12], because both use acct:bob\./m)
  assert.match(text, /^Tree of batch [0-9a-f]{8} \(tx [0-9a-f]{8}\S*\) .* 4 signers$/m)
  assert.match(text, /^arrival position, first at the bottom$/m)
  assert.match(text, /^✗ Signer 3 is provably faulty\.$[\s\S]*^Valid: \S+, by signer 3$/m)
  assert.equal(readdirSync(folder), [])
})

test('an interrupted demo says so, exits with 130 and leaves nothing behind', async () => {
  for (const moment of ['Start the cluster', '2. Six accounts']) {
    const { code, text } = await demo(moment)
    assert.is(code, 130, text)
    assert.match(text, /Interrupted: stopping the cluster/)
    assert.equal(readdirSync(folder), [])
  }
})

test.run()
