/** What is found about each attack strategy among 31 signers with the tolerance 1/2. */
// time limit: 3600 s
// alone
// judges: src/lib/protocol/attacks src/lib/protocol/core src/lib/protocol/model src/lib/protocol/diagnostics
// judges: src/lib/inspect/faults src/lib/node/signer
// judges: src/lib/tools/provoke src/commands/cluster/provoke.ts src/commands/inspect/faults.ts
import { test } from 'uvu'
import { testFindings } from './detection-matrix.js'

testFindings({ n: 31, flags: [], signer: 12, group: [12, 13, 14] })

test.run()
