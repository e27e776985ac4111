/**
 * What a state machine accepts, stores and writes into a receipt must be the same in every release, or
 * signers of two releases would disagree. The digests come from the build of 0.10.0, so the seed is fixed.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import * as bytes from '../../src/lib/base/bytes.js'
import { readJson } from '../../src/lib/protocol/machines/deterministic-json.js'
import { digestResults } from './fixed-results.js'

test('hex, UTF-8 and JSON give the results and errors of 0.10.0', () => {
  assert.equal(digestResults({ ...bytes, readJson }, 1, 500), {
    toHex: 'fe48c33e86557919',
    fromHex: 'd4ddb75fc4ff145c',
    bytesOfIds: 'c5dc5b00f8073612',
    utf8: 'bbb6d4f5653713e6',
    fromUtf8: 'f21e1d066a161df1',
    readJson: '7d6f8c9c0537096e',
    readJsonBytes: 'ade7e282b6f8b46c',
  })
})

test.run()
