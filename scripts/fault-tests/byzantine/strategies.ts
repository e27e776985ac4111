/**
 * Lists the measured attack strategies: whether each is provable, and what opportunity the
 * Byzantine signer needs for it. `ATTACK_DESCRIPTIONS` describes what each strategy does.
 */

/** The name of the baseline row, which has no Byzantine signers. */
export const NO_ATTACK = 'nobody'

/**
 * What a Byzantine signer needs in order to attack: a batch that it proposes (`batch`), or such a
 * batch that also reaches phase 3 (`order`).
 */
export type AttackOpportunity = 'batch' | 'order'

/** Properties of an attack strategy. `always` means that it must be proved within ten seconds. */
interface StrategyTraits {
  provable: string
  always?: true
  turn?: AttackOpportunity
}

/** The measured attack strategies, by name. */
export const MEASURED_STRATEGIES: Readonly<Record<string, StrategyTraits>> = {
  [NO_ATTACK]: { provable: '–' },
  silent: { provable: 'no' },
  withhold: { provable: 'no' },
  equivocate: { provable: 'yes', always: true },
  flip: { provable: 'yes', always: true },
  invent: { provable: 'if two of its votes contradict each other' },
  boast: { provable: 'if it signs two different votes on one batch' },
  'bad-share': { provable: 'no' },
  'lie-subtree': { provable: 'no' },
  'two-faced-initiator': {
    provable: 'yes',
    always: true,
    turn: 'batch',
  },
  'half-proposal': { provable: 'no', turn: 'batch' },
  'two-faced-root': {
    provable: 'if the sets of votes lead to different proposals',
    turn: 'order',
  },
  censor: { provable: 'no' },
  'withheld-certificate': { provable: 'no' },
  'certificate-to-one': { provable: 'no' },
  'unjustified-order': {
    provable: 'yes, once it proposes an order',
    always: true,
    turn: 'order',
  },
  'false-blockers': { provable: 'no' },
  'hidden-accepts': { provable: 'if it signs an accept and a later promise for the same batch' },
  'pre-empt': { provable: 'no' },
  replay: { provable: 'no, because the messages are authentic' },
  'mislead-peers': { provable: 'no' },
  'replay-any': { provable: 'no' },
  flood: { provable: 'if a signer receives two of its batches with one sequence number' },
  'obstruct-closing': { provable: 'if it copies a reconfiguration under a sequence number that it uses again' },
  'false-time': { provable: 'if it proposes a verdict that does not follow from the votes' },
  'false-reports': { provable: 'if a signer receives two of its reports with one number' },
  'unfair-root': { provable: 'no' },
  'censor-client': { provable: 'no' },
  'front-run': { provable: 'no' },
  twin: { provable: 'if the two instances sign different statements' },
  collude: { provable: 'if the additional strategy is provable' },
  split: {
    provable: 'if the attackers get as far as signing contradictory statements',
  },
}
