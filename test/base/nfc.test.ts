/** Keys are normalized and validated by Unicode 15.0, also on an engine with later tables. */
import { createHash } from 'node:crypto'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fromJson } from '../../src/lib/base/codec.js'
import { toNfc } from '../../src/lib/base/nfc.js'
import { keyFilter } from '../../src/lib/protocol/contract/key-filter.js'
import { isStorableKey } from '../../src/lib/protocol/machines/stored-values.js'
import { normalizeKey } from '../../src/lib/protocol/model/dependency-keys.js'
import { dependencyKeys } from '../../src/lib/protocol/model/transaction.js'

/** What `normalize` gives on Node 22.9. Its Unicode 15.1 normalizes like 15.0. */
const UNICODE_15_DIGEST = '3ddc70a957dc91bc5f51eb2b9db654ac405095b33e65d4412f92cfd303e008f1'

test('every character of the first three planes normalizes as on a Node with Unicode 15', () => {
  const hash = createHash('sha256')
  for (let code = 0; code < 0x30000; code++) {
    const character = String.fromCodePoint(code)
    hash.update(toNfc(`a\u0345${character}\u0334 ${character}${character}\u0307`))
  }
  assert.is(hash.digest('hex'), UNICODE_15_DIGEST)
})

test('a key that only Unicode 16 or 17 would reorder or compose is valid, and stays as it is', () => {
  for (const key of ['x\u1ad0\u0323', 'x\u0897\u0323', '\u{105d2}\u0307', '\u{16d67}\u{16d67}', 'e\u{10efa}\u0301']) {
    assert.equal(fromJson(dependencyKeys, [key], 'deps'), [key])
    assert.ok(isStorableKey(key))
    assert.is(normalizeKey(key), key)
    assert.ok(keyFilter([key], [])?.([key]))
    assert.ok(keyFilter([], [key])?.([key]))
  }
})

test('a key that Unicode 15.0 would change is invalid, also beside a later character', () => {
  for (const key of ['e\u0301', '\u1ad0e\u0301', '\u212b', '\u1100\u1161', 'か\u3099', 'x\u{1e08f}\u0323']) {
    assert.throws(() => fromJson(dependencyKeys, [key], 'deps'), /not in NFC/)
    assert.not.ok(isStorableKey(key))
    assert.ok(isStorableKey(normalizeKey(key)))
  }
})

test.run()
