/** A simulated run with fair order in which a Byzantine root signer censors one client. */

import { utf8 } from '../../src/lib/base/bytes.js'
import { transactionId } from '../../src/lib/protocol/model/transaction.js'
import { findViolations } from '../../src/lib/simulator/invariant-checkers.js'
import { DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'
import { historyOf, startRun } from '../../src/lib/simulator/set-up-simulation.js'
import { withByzantineFirstRoot } from '../simulation/core/fair-order-scenarios.js'

/** The censored client submits first and then now and again, among the other clients. */
const TRANSACTIONS = 9
const CENSORED_EVERY = 4
const INTERVAL_MS = 400

/** Returns the latencies of the censored client in virtual milliseconds, and the violations. */
export function censoredRun(settings: Partial<Scenario>) {
  const scenario: Scenario = { ...DEFAULT_SCENARIO, order: 'fair', txs: 0, liars: 1, lie: 'censor-client', ...settings }
  const run = startRun(withByzantineFirstRoot(scenario), { countBytes: false })
  const { world, manifest, byzantineSigners } = run
  const signer = manifest.signers.findIndex((_, index) => !byzantineSigners.has(index))
  for (let i = 0; i < TRANSACTIONS; i++) {
    const deps = [i % CENSORED_EVERY === 0 ? 'censored' : 'other']
    const transaction = {
      deps,
      payload: utf8(`${i}`),
      client: null,
      nonce: new Uint8Array(16),
      expiry: null,
      signature: null,
    }
    const txId = transactionId(manifest.clusterId, transaction)
    world.clients.add({ transaction, txId, atMs: i * INTERVAL_MS, after: null, signer })
  }
  while (!world.isDone && world.timeline.now < scenario.limitMs) world.timeline.step()
  const history = historyOf(run)
  const latenciesMs = [...history.transactions.values()]
    .filter(({ keys }) => keys.includes('censored'))
    .map(({ submittedAt, acknowledgedAt = Number.POSITIVE_INFINITY }) => acknowledgedAt - submittedAt)
  return { latenciesMs, violations: findViolations(history), recoveryTimeoutMs: manifest.timing.recoveryTimeoutMs }
}
