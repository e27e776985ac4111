/**
 * The native backend and Node's Ed25519 pass the compliance suites, and a process selects the right
 * signature backend.
 */
import { execFileSync } from 'node:child_process'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { noble } from '../../../src/lib/base/bls/noble-backend.js'
import { blst, blstLoadError } from '../../../src/lib/system/crypto/blst-backend.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import { loadCrypto } from '../../../src/lib/system/crypto/load-crypto.js'
import { blsCompliance, ed25519Compliance } from '../../base/bls/compliance.js'

blsCompliance(test, blst)
ed25519Compliance(test, 'node Ed25519', nodeEd25519)

test('a process uses the native backend if possible, and never the fake one', () => {
  assert.is(blstLoadError(), undefined)
  assert.is(loadCrypto().bls, blst)
  assert.is(loadCrypto().fallbackReason, undefined)
  assert.is(loadCrypto('blst').bls, blst)
  assert.is(loadCrypto('noble').bls, noble)
  for (const crypto of [loadCrypto(), loadCrypto('noble')]) assert.is(crypto.ed25519, nodeEd25519)
})

test('loading the native module looks up no host names, and leaves the settings of reports alone', () => {
  const script = `import { blstLoadError } from '${new URL('../../../src/lib/system/crypto/blst-backend.ts', import.meta.url).href}'
    const { report } = process
    const { getReport } = report
    let lookups = 0
    report.getReport = () => (report.excludeNetwork || lookups++, getReport.call(report))
    console.log(JSON.stringify([blstLoadError(), lookups, report.excludeNetwork]))`
  const output = execFileSync(process.execPath, ['--import', 'tsx', '--input-type=module', '-e', script])
  assert.equal(JSON.parse(String(output)), [null, 0, false])
})

test('without the native module a process reports why and uses noble, or stops if blst was requested', () => {
  const block = `import Module from 'node:module'
    const resolve = Module._resolveFilename
    Module._resolveFilename = function (name, ...rest) {
      if (name === '@chainsafe/blst') throw new Error('no such binary')
      return resolve.call(this, name, ...rest)
    }`
  const script = `import { loadCrypto } from '${new URL('../../../src/lib/system/crypto/load-crypto.ts', import.meta.url).href}'
    const { bls, fallbackReason } = loadCrypto()
    let error
    try { loadCrypto('blst') } catch (e) { error = e }
    console.log(JSON.stringify({ name: bls.name, fallbackReason, code: error?.code }))`
  const args = [
    '--import',
    'tsx',
    '--import',
    `data:text/javascript,${encodeURIComponent(block)}`,
    '--input-type=module',
    '-e',
    script,
  ]
  const answer = JSON.parse(execFileSync(process.execPath, args, { encoding: 'utf8', timeout: 30_000 }))
  assert.is(answer.name, 'noble')
  assert.match(answer.fallbackReason, 'no such binary')
  assert.is(answer.code, 'NOT_FOUND')
})

test.run()
