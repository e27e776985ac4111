/** Whatever takes several signers takes ranges. */
import { Parser } from '@oclif/core'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { parseNodes, signersFlag, signersOrNameFlag } from '../../../src/lib/tools/cli/parse-node-names.js'

test('arguments take numbers, ranges and lists of signers and peers', () => {
  assert.equal(parseNodes(['0-2,7', '2–3', 'peer:0-1']), [0, 1, 2, 7, 3, { peer: 0 }, { peer: 1 }])
})

test('flags take ranges, and a name with a hyphen stays a name', async () => {
  const flags = { archive: signersFlag(), at: signersOrNameFlag({ multiple: true }) }
  const parsed = await Parser.parse(['--archive', '0,3-5', '--at', '1-2', '--at', 'bank-1'], { flags })
  assert.equal(parsed.flags.archive, [0, 3, 4, 5])
  assert.equal(parsed.flags.at?.flat(), [1, 2, 'bank-1'])
})

test('a range that runs backwards, is open or is huge is rejected', () => {
  assert.throws(() => parseNodes(['4-2']), /write 2-4/)
  assert.throws(() => parseNodes(['4-']), /not a valid signer/)
  assert.throws(() => parseNodes(['0-999999999']), /too long a range/)
})

test.run()
