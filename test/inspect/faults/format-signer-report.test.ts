/** The text about one signer: identical reports from other signers are shown once. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { signerText } from '../../../src/lib/inspect/faults/format-signer-report.js'

test('thirty signers with the same observation share a line, and a signer with a different one has its own', () => {
  const seen = Array.from({ length: 30 }, (_, i) => ({
    by: `signer ${i + 1}`,
    decisions: 8,
    counted: i === 4 ? 7 : 8,
    missingInARow: 0,
  }))
  const own = {
    index: 0,
    name: 'a',
    region: '',
    publicKey: 'ab',
    linkKey: 'cd',
    state: 'ready',
    executed: 8,
    votes: null,
    latencyMs: null,
  }
  const faults = { evidence: [], suspicion: [], asked: [], silent: [], advice: '' }
  const text = signerText({ ...own, seen, faults }, { color: false, width: 80 })
  assert.match(
    text,
    /^counted {5}29 nodes: in 8 of the last 8 certificates\n {12}signer 5: in 7 of the last 8 certificates\nA certificate/m,
  )
})

test.run()
