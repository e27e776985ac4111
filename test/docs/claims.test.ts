// runs in CI
/** The commands that check the design's claims in docs/guide.md print what the page says. */
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { blocksOf, pageText, runShell } from './shell-examples.js'

const CLONE = fileURLToPath(new URL('../..', import.meta.url))
const MUSIG = 'musig() { node "$CLONE/bin/run.js" "$@"; }\n'
/** For each section, what its text says beyond the words that it quotes. */
const EXPECTED = [
  /15 +tree +6( +\S+){3} +[1-7] .*\n 15 +star +2( +\S+){3} +28 .*\n255 +tree +14( +\S+){3} +[1-7] .*\n255 +star +2( +\S+){3} +508 /,
  /T1 +80 % .* fast\nT2 +60 % .* slow /,
  /^ok:.*convicted by evidence: signer \d \([^)]*\)\n/s,
  /^unsafe:.*guard off.*\nok: \d batches.*guard on.*signers’ start/s,
  / 0 in phase 3.*4 hops.*8 hops/s,
]
const sections = pageText('guide.md').split('\n### ').slice(1)

test('every claim is checked', () => assert.is(sections.length, EXPECTED.length))

for (const [i, expected] of EXPECTED.entries()) {
  const section = sections[i] ?? ''
  test(section.split('\n', 1).join(), () => {
    const output = runShell(MUSIG + blocksOf(section, 'sh').join(''), CLONE, { CLONE })
    assert.match(output, expected)
    for (const [, quoted = ''] of section.matchAll(/ `([^`\n]+)`/g)) assert.match(output, quoted)
  })
}

test('with --fanout auto, the simulator sends a small batch down a flat tree', () => {
  assert.match(runShell(`${MUSIG}musig sim run --seed 1 -n 31 --txs 1 --fanout auto`, CLONE, { CLONE }), ' 2 hops')
})

test.run()
