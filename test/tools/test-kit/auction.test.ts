// runs in CI
/** The auction example: its own tests, and its query with many lots. */
import { spawnSync } from 'node:child_process'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { TestKit } from '../../../src/lib/tools/test-kit/test-kit.js'
import { longTest } from '../../long-run.js'
import { examplePath } from '../../package/documents.js'

test('the tests of the example pass', () => {
  const { status, stdout } = spawnSync(process.execPath, [examplePath('auction/auction.test.mjs')], {
    encoding: 'utf8',
  })
  assert.is(status, 0, stdout)
  assert.match(stdout, /pass 4\n/)
})

longTest('open-lots still works after 10,001 lots have been settled', async () => {
  const initialValues = examplePath('auction/initial-values.yaml')
  const kit = await TestKit.open(examplePath('auction/auction.mjs'), { initialValues })
  const offer = (lot: string) => kit.submit({ op: 'offer', user: 'sam', lot, seconds: 1 }, { as: 'sam' })
  for (let i = 0; i <= 10_000; i++) {
    offer(String(i).replace(/\d/g, (digit) => 'abcdefghij'.charAt(Number(digit))))
    assert.is(kit.advance(1000)[0]?.receipt.ok, true)
  }
  offer('vase')
  assert.equal(kit.query('open-lots'), ['vase'])
})

test('open-lots reads none of 10,001 settled lots', async () => {
  const lots = Array.from({ length: 10_001 }, (_, i) => [`lot:${i}`, { isSettled: true }])
  const kit = await TestKit.open(examplePath('auction/auction.mjs'), {
    initialValues: { ...Object.fromEntries(lots), feePercent: 5 },
  })
  kit.submit({ op: 'offer', user: 'sam', lot: 'vase', seconds: 1 }, { as: 'sam' })
  assert.equal(kit.query('open-lots'), ['vase'])
})

test.run()
