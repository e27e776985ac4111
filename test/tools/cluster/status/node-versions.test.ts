/** How `cluster status` shows the versions and capabilities of nodes. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { OWN_CAPABILITIES } from '../../../../src/lib/protocol/contract/capabilities.js'
import { softwareOf, versionLines } from '../../../../src/lib/tools/cluster/status/node-versions.js'

const CURRENT = softwareOf({ version: '0.2.0', capabilities: OWN_CAPABILITIES })
const OLDER = softwareOf({ version: '0.1.0', capabilities: OWN_CAPABILITIES.filter((name) => name !== 'query-fresh') })

test('nodes are grouped by version, and missing capabilities are named', () => {
  const signers = [CURRENT, OLDER, softwareOf(undefined), CURRENT].map((software, index) => ({ ...software, index }))
  assert.equal(versionLines({ signers, peers: [{ ...OLDER, index: 0 }] }), [
    'signers 0,3: version 0.2.0, all capabilities',
    'signer 1 and peer 0: version 0.1.0, missing capabilities: query-fresh',
  ])
})

test('malformed reports are dropped', () => {
  const status = JSON.parse('{"version": {"toString": 0}, "capabilities": ["a", {"toString": 0}, "\\u001b[2J"]}')
  assert.equal(softwareOf(status), { version: 'unknown', capabilities: ['a'] })
})

test.run()
