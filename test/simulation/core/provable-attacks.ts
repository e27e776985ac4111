/**
 * Measures how much provable misbehaviour is actually detected. Runs each attack strategy in the
 * simulator, gives all messages that honest signers received to a single witness, and compares its
 * evidence with the signers' own. Prints the results as a table. `--apart` disables the gossip
 * between signers. Exits with 1 if the pooled messages prove a signer faulty that no honest signer
 * accused.
 *
 *   node --import tsx test/simulation/core/provable-attacks.ts --seeds 40
 */
import { parseArgs } from 'node:util'
import { fake, fakeEd25519 } from '../../../src/lib/base/bls/fake-signatures.js'
import { createIdleContext } from '../../../src/lib/protocol/core/assemble-signer.js'
import type { Event } from '../../../src/lib/protocol/core/events-and-effects.js'
import { EquivocationDetector } from '../../../src/lib/protocol/core/evidence/equivocation-detector.js'
import { EvidenceVerifier } from '../../../src/lib/protocol/core/evidence/evidence-verifier.js'
import { type Evidence, verifyEvidence } from '../../../src/lib/protocol/model/evidence.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import { boundsOf } from '../../../src/lib/protocol/model/manifest.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import { chooseByzantineSigners } from '../../../src/lib/simulator/choose-byzantine-signers.js'
import { ATTACK_CHOICES, DEFAULT_SCENARIO, type Scenario } from '../../../src/lib/simulator/scenario.js'
import { scenarioForSeed } from '../../../src/lib/simulator/seed-sweep.js'
import { getSigners } from '../../../src/lib/simulator/signer-keys.js'
import { simulate } from '../../../src/lib/simulator/simulate.js'
import type { SimulatedSigner } from '../../../src/lib/simulator/simulated-machine-running-a-signer.js'

const FAKE = { bls: fake, ed25519: fakeEd25519 }
const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '40' },
    first: { type: 'string', default: '1' },
    lies: { type: 'string', default: ATTACK_CHOICES.join() },
    n: { type: 'string', short: 'n', default: '7' },
    liars: { type: 'string', default: '2' },
    delta: { type: 'string', default: '0' },
    apart: { type: 'boolean', default: false },
  },
})

/** Gossip reaches all signers within a few seconds. */
const SETTLE_MS = 5000

interface Received {
  from: number
  message: Message
}

/** Everything that honest signers received in a run, and their evidence. */
function run(scenario: Scenario): { received: Received[]; told: Evidence[] } {
  const received: Received[] = []
  const reportedEvidence: Evidence[] = []
  const { byzantineSigners: liars } = chooseByzantineSigners(scenario)
  const listening = (inner: SimulatedSigner): SimulatedSigner => ({
    restore: (records) => inner.restore(records),
    step(event: Event) {
      if (event.type === 'message') received.push({ from: event.from, message: event.message })
      const effects = inner.step(event)
      for (const effect of effects) if (effect.type === 'accuse') reportedEvidence.push(effect.evidence)
      return effects
    },
    get wakeAt() {
      return inner.wakeAt
    },
  })
  simulate(scenario, {
    countBytes: false,
    settleMs: SETTLE_MS,
    rules: { gossip: !values.apart },
    wrap: (signer, index) => (liars.has(index) || index >= scenario.n ? signer : listening(signer)),
  })
  return { received, told: reportedEvidence }
}

/** Returns one identifier for each proved contradiction: signer, kind of evidence and batches. */
function namesOf(manifest: Manifest, evidence: readonly Evidence[]): Set<string> {
  return new Set(
    evidence.flatMap((one) => {
      const judgement = verifyEvidence(FAKE, manifest, one)
      return judgement.type === 'guilty'
        ? judgement.signers.map(
            (signer) => `${signer} ${one.type} ${judgement.batchIds.map((id) => id.slice(0, 6)).join()}`,
          )
        : []
    }),
  )
}

/** The evidence of one witness that received everything. */
function pooledEvidence(manifest: Manifest, received: readonly Received[]): Evidence[] {
  const nobody = { blsSecretKey: new Uint8Array(32), linkSecretKey: new Uint8Array(32), check: () => undefined }
  const ctx = createIdleContext({ self: 0, manifest, crypto: FAKE, ...nobody })
  const witness = new EquivocationDetector(ctx, new EvidenceVerifier(ctx, () => {}), () => {})
  for (const { message } of received)
    if ((message.type === 'propose' || message.type === 'have') && !ctx.journal.get(message.batch.id))
      ctx.journal.apply({ type: 'batch', batch: message.batch })
  for (const { from, message } of received) witness.observe(from, message)
  return ctx.takeEffects().flatMap((effect) => (effect.type === 'accuse' ? [effect.evidence] : []))
}

/**
 * Totals for one attack strategy: the Byzantine signers (`liars`) and contradictions (`lies`) that
 * the pooled messages prove, and those that a single signer proved (`named`, `proved`).
 */
interface Count {
  liars: number
  named: number
  lies: number
  proved: number
  /** Seeds of the runs in which no honest signer accused a provably faulty signer. */
  missed: number[]
}

function count(lie: string): Count {
  const total: Count = { liars: 0, named: 0, lies: 0, proved: 0, missed: [] }
  for (let seed = Number(values.first); seed < Number(values.first) + Number(values.seeds); seed++) {
    const base: Scenario = {
      ...DEFAULT_SCENARIO,
      n,
      txs: 12,
      liars: Number(values.liars),
      lie,
      deltaMs: Number(values.delta),
      limitMs: 60_000,
    }
    const scenario = scenarioForSeed({ base, crashes: crashBound }, seed)
    const { manifest } = getSigners(FAKE, {
      n,
      tolerance: scenario.tolerance,
      fanout: 2,
      regions: [],
      timing: {},
      deltaMs: scenario.deltaMs,
    })
    const { received, told: reportedEvidence } = run(scenario)
    const alone = namesOf(manifest, reportedEvidence)
    const all = new Set([...namesOf(manifest, pooledEvidence(manifest, received)), ...alone])
    const signers = (names: Iterable<string>) => new Set([...names].map((name) => name.split(' ')[0])).size
    total.liars += signers(all)
    total.named += signers(alone)
    total.lies += all.size
    total.proved += alone.size
    if (signers(all) > signers(alone)) total.missed.push(seed)
  }
  return total
}

const n = Number(values.n)
const { crashBound } = boundsOf(n, { a: 1, b: 2 })
console.log('| lie | liars that could be named | named | contradictions | proved |\n|---|---|---|---|---|')
for (const lie of values.lies.split(',')) {
  const { liars, named, lies, proved, missed } = count(lie)
  console.log(`| \`${lie}\` | ${liars} | ${named} | ${lies} | ${proved} |`)
  if (missed.length === 0) continue
  process.stderr.write(`${lie}: no honest signer accused a provably faulty signer with seeds ${missed.join(', ')}\n`)
  process.exitCode = 1
}
