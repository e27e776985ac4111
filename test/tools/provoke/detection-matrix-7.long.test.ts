/** What is found about each attack strategy among seven signers with the tolerance 1/3. */
// time limit: 3600 s
// alone
// judges: src/lib/protocol/attacks src/lib/protocol/core src/lib/protocol/model src/lib/protocol/diagnostics
// judges: src/lib/inspect/faults src/lib/node/signer
// judges: src/lib/tools/provoke src/commands/cluster/provoke.ts src/commands/inspect/faults.ts
import { test } from 'uvu'
import { testFindings } from './detection-matrix.js'

testFindings({
  n: 7,
  flags: ['--tolerance', '1/3'],
  signer: 2,
  group: [2],
  // The seed draws the further strategy, here `pre-empt`. Two others would leave no trace in a flat tree.
  flagsFor: { collude: ['--seed', '4'] },
})

test.run()
