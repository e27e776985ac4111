// runs in CI
/** No budget covers the host's heap, so the steps of a call must bound what it leaves there. */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { KeyedStateMachine } from '../../../../src/lib/protocol/machines/keyed-state-machine.js'
import { toStoredText } from '../../../../src/lib/protocol/machines/stored-values.js'
import { loadSandbox } from './load-sandbox.js'

setFlagsFromString('--expose-gc')
const collectGarbage = runInNewContext('gc') as () => void

const sandbox = loadSandbox('export const migrate = (code) => Array(5).fill(["key", eval(code)])')
const { migrate } = sandbox.exports as Required<KeyedStateMachine>
const textsOf = (code: string) => [...migrate(code, null)].map(([, value]) => toStoredText(value))

function heapBytes(): number {
  collectGarbage()
  return process.memoryUsage().heapUsed
}

test('a stored value with many parts takes little more memory than its text', () => {
  const before = heapBytes()
  const texts = textsOf('Array(2e5).fill(1)')
  const [bytes, characters] = [heapBytes() - before, texts.join('').length]
  assert.ok(bytes < 5 * characters, `${bytes} bytes for ${characters} characters`)
})

for (const item of ["'\\0'.repeat(999)", "{ ['\\0'.repeat(999)]: 1 }", 'Array(99).fill(-1e-100 / 3)'])
  test(`a call pays for the whole text of ${item}`, () => {
    const characters = textsOf(`Array(99).fill(${item})`).join('').length
    const { steps } = sandbox.usage()
    assert.ok(steps > 16 * characters, `${steps} steps for ${characters} characters`)
  })

test.run()
