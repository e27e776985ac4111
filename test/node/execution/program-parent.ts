/**
 * A parent process of a subprocess state machine, for tests to stop or kill. `program-parent.ts
 * FILE TEXT` applies one transaction with this text and prints the receipt.
 */

import type * as Loader from '../../../src/lib/node/execution/state-machine-loader.js'
import { positionOf, transactionOf } from '../../../src/lib/protocol/machines/compliance-test-harness.js'

const { loadMachine, machineFileName } = (await import(
  new URL('../../../dist/lib/node/execution/state-machine-loader.js', import.meta.url).href
)) as typeof Loader
const [file = '', text = ''] = process.argv.slice(2)
const machine = await loadMachine(await machineFileName(file), file, {
  failed: (error) => console.log(error.message),
  limits: { callMs: text === 'late' ? 1000 : 60_000 },
})
const transaction = transactionOf({ deps: [], payload: text })
process.stdout.write('calls\n')
if (text !== 'idle') console.log('receipt', JSON.stringify(machine.apply(transaction, positionOf(transaction))))
setInterval(() => {}, 1000)
