/**
 * `musig inspect faults --watch` prints an initial report and another after each change, until
 * Ctrl-C.
 */
// time limit: 300 s
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { FaultsData } from '../../src/lib/inspect/faults/merge-fault-reports.js'
import { until } from '../until.js'
import { LiveCluster } from './live-cluster.js'

const LIAR = 3
const cluster = new LiveCluster()
test.before(() => cluster.up('documents', ['--byzantine', `${LIAR}:equivocate`]))
test.after(() => cluster.end())

const picturesIn = (stdout: string): FaultsData[] =>
  stdout
    .split('\n')
    .filter((line) => line.endsWith('}'))
    .map((line) => JSON.parse(line) as FaultsData)

test('the first report accuses no signer, a later one names the Byzantine signer, none is repeated, and Ctrl-C gives the exit code for a proof', async () => {
  let pictures: FaultsData[] = []
  const watching = cluster.process(['inspect', 'faults', '--watch', '--json'], {
    stopAt: /"evidence":\[\{/,
    printed: (stdout) => {
      pictures = picturesIn(stdout)
    },
  })
  await until('the first picture', () => pictures.length > 0, 30_000)
  const [first] = pictures
  assert.equal([first?.evidence, first?.silent], [[], []])
  let isOver = false
  watching.then(() => {
    isOver = true
  })
  const lines = Array.from({ length: 6 }, (_, i) => JSON.stringify({ op: 'put', id: 'x', document: { i } })).join('\n')
  while (!isOver) await cluster.musig(['tx', 'submit', '--batch', '-', '--to', 'any', '--again'], { input: lines })
  const { code, stderr } = await watching
  assert.is(code, 1)
  assert.match(stderr, /^Watching; press Ctrl-C to stop\.$/m)
  const last = pictures.at(-1)
  assert.ok(pictures.length > 1)
  assert.ok(last && last.evidence.length > 0)
  for (const { signers } of last.evidence) assert.equal(signers, [LIAR])
  const states = pictures.map(({ evidence, suspicion, silent, contention }) =>
    JSON.stringify([
      evidence.map(({ kind, batchIds }) => [kind, batchIds]),
      suspicion.map(({ signer, reason, count, isDismissed }) => [signer, reason, count, isDismissed]),
      silent,
      contention?.contested === 0,
    ]),
  )
  for (const [i, state] of states.entries()) assert.is.not(state, states[i - 1])
})

test('watching also works as text, and proofs are written once, not at every poll', async () => {
  const folder = join(cluster.folder, 'proofs')
  const { code, stdout, stderr } = await cluster.process(['inspect', 'faults', '--watch', '--export', folder], {
    stopAt: /Proved/,
    stopAfterMs: 3000,
  })
  assert.is(code, 1)
  assert.match(stdout, /^Faults · 4 of 4 nodes responded\n/m)
  assert.match(stdout, new RegExp(`✗ signer ${LIAR} · `))
  assert.is(stderr.match(/Proofs written to /g)?.length, 1, stderr)
  assert.ok(readdirSync(folder).length > 0)
})

test.run()
