// runs in CI
/** The resources that a signer process gives to its signers. */
import { rmSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { execa } from 'execa'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bundleSigner, flagsOf } from '../bundle-signer.js'
import { clusterFiles } from '../cluster-fixture.js'

const BUNDLE = fileURLToPath(new URL('../../../node_modules/.cache/verification-counting-signer', import.meta.url))

// Without the cache, the recoveries of a flooding signer's batches blocked the other signers.
test('a signer that has a process to itself verifies a repeated signature only once', async () => {
  const files = await clusterFiles(1)
  try {
    const [config] = files.configs
    assert.ok(config)
    const signer = await bundleSigner('test/node/signer/verification-counting-signer.ts', BUNDLE)
    const { stdout } = await execa(process.execPath, [signer, ...flagsOf(config)])
    assert.equal(JSON.parse(stdout), { verdicts: [true, true, true], computed: 1 })
  } finally {
    files.remove()
    rmSync(BUNDLE, { recursive: true, force: true })
  }
})

test.run()
