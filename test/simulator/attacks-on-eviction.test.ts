// runs in CI
/** A signer that floods the cluster or obstructs the closing of the epoch is evicted anyway. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { isFence } from '../../src/lib/protocol/model/dependency-keys.js'
import type { RunOptions } from '../../src/lib/simulator/simulate.js'
import { evictAttacker } from './attacks-on-eviction.js'

test('a signer that floods before and after the fence is evicted', () => {
  const { verdict, command, sizes, executedKeys, abandonedKeys, evidence } = evictAttacker({ lie: 'flood', seed: 1 })
  assert.equal([verdict, sizes], ['ok', [6, 5]], command)
  assert.ok(executedKeys.some((keys) => keys.length === 0) && executedKeys.some((keys) => keys.length === 8))
  assert.ok(abandonedKeys.length > 0, 'some of its batches were ordered after the fence')
  assert.ok(evidence.length > 0, 'it used a sequence number twice')
})

test('a signer that obstructs the closing of the epoch is evicted', () => {
  const { verdict, command, sizes, abandonedKeys, suspicions } = evictAttacker({ lie: 'obstruct-closing', seed: 1 })
  assert.equal([verdict, sizes], ['ok', [6, 5]], command)
  assert.ok(abandonedKeys.some(isFence), 'it copied the fence')
  assert.ok(suspicions > 0, 'it sent forged certificates')
})

test('reporting executed batches before they are durable breaks D2', () => {
  const wrap: RunOptions['wrap'] = (signer) => {
    const step = signer.step.bind(signer)
    signer.step = (event) =>
      step(event).map((effect) =>
        effect.type === 'send' && effect.message.type === 'executed' ? { ...effect, isPassedOn: true } : effect,
      )
    return signer
  }
  const { violations } = evictAttacker({ lie: 'flood', seed: 1, disk: '20' }, { wrap })
  assert.ok(violations.some(({ id, text }) => id === 'D2' && text.includes('its report of')))
  assert.ok(violations.some(({ id, text }) => id === 'D2' && text.includes('its certificate of')))
})

test.run()
