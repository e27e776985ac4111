/**
 * Describes the scenario settings as command-line flags, in the order in which the help lists them.
 */
import type { Bls } from '../base/bls/backend.js'
import { MusigError } from '../base/errors.js'
import {
  ORDERS,
  PRIORITIES,
  RECONFIGURATION_VERSIONS,
  type Scenario,
  TOPOLOGIES,
  TREES,
  USER_SCENARIO,
} from './scenario.js'

/**
 * The flag of one setting. A `whole` or `number` is not negative, and a `share` is a fraction from
 * 0 to 1. `scenario.ts` validates the ranges.
 */
export interface Setting {
  name: keyof Scenario
  kind: 'whole' | 'number' | 'share' | 'switch' | 'text' | 'choice'
  summary: string
  choices?: readonly string[]
  /** The one-letter form of the flag. */
  shortFlag?: 'n'
  /**
   * The flag's name in the help, if it differs from `flagOf(name)`. The latter then remains as an
   * alias, and is the spelling in URLs of the play page.
   */
  flag?: string
}

/** All settings except the seed. */
export const SETTINGS: readonly Setting[] = [
  { name: 'n', kind: 'whole', shortFlag: 'n', summary: 'Number of signers.' },
  { name: 'txs', kind: 'whole', summary: 'Number of transactions that clients submit.' },
  {
    name: 'windowMs',
    kind: 'number',
    summary: 'Length of the interval in which clients submit the transactions, in milliseconds.',
  },
  { name: 'contention', kind: 'share', summary: 'Fraction of transactions that use the hot keys, from 0 to 1.' },
  { name: 'hotKeys', kind: 'whole', summary: 'Number of hot keys, which many transactions share.' },
  { name: 'invalid', kind: 'share', summary: 'Fraction of transactions that are invalid and must be rejected.' },
  {
    name: 'delay',
    kind: 'text',
    summary: 'One-way network delay between two signers: 5, 2-20, exp:10 or lognormal:10:0.5 (milliseconds).',
  },
  { name: 'loss', kind: 'share', summary: 'Fraction of messages that are lost until the faults end.' },
  { name: 'duplicate', kind: 'share', summary: 'Fraction of messages that arrive twice until the faults end.' },
  { name: 'reorder', kind: 'switch', summary: 'Allow links to reorder messages.' },
  { name: 'disk', kind: 'text', summary: 'Duration of a disk write, in the format of --delay.' },
  {
    name: 'signing',
    kind: 'text',
    summary: 'Time that a signing thread takes to sign or verify, in the format of --delay; 0 for no signing thread.',
  },
  {
    name: 'crashes',
    kind: 'whole',
    summary: 'Number of signers that crash permanently; enough signers for a quorum must remain.',
  },
  { name: 'restarts', kind: 'whole', summary: 'Number of signers that crash and restart.' },
  {
    name: 'losses',
    flag: 'state-losses',
    kind: 'whole',
    summary: 'Number of signers that lose all or their most recent records and then recover from the state loss.',
  },
  { name: 'cuts', kind: 'whole', summary: 'Number of links that are temporarily cut.' },
  { name: 'slow', kind: 'whole', summary: 'Number of links that are temporarily slow.' },
  {
    name: 'partitions',
    kind: 'whole',
    summary:
      'Number of temporary network partitions. Each has a random shape: two halves, one isolated signer, a ring, two halves joined by one signer, or two halves cut in one direction only.',
  },
  {
    name: 'pauses',
    kind: 'whole',
    summary: 'Number of times that a signer process is suspended and later resumed.',
  },
  { name: 'pauseMs', kind: 'number', summary: 'Maximum duration of a suspension, in milliseconds.' },
  {
    name: 'jumps',
    kind: 'whole',
    summary: 'Number of times that the clock of a signer jumps forwards or backwards, by up to 30 seconds.',
  },
  {
    name: 'timeBoundMs',
    kind: 'whole',
    summary: 'How far the timestamp of a batch may be from the signers’ clocks, in milliseconds; 0 for no check.',
  },
  {
    name: 'order',
    kind: 'choice',
    choices: ORDERS,
    summary:
      'With “fair”, transactions are executed in the order in which a majority received them, and the time bound is 10 s unless you give one.',
  },
  {
    name: 'priority',
    kind: 'choice',
    choices: PRIORITIES,
    summary:
      'What determines the coordinators of a batch and the winner of a tie: the batch id, or the epoch as in a new cluster.',
  },
  { name: 'wrongClocks', kind: 'whole', summary: 'Number of signers whose clock is wrong, by 1 ms to 30 years.' },
  {
    name: 'results',
    kind: 'switch',
    summary: 'Let the nodes request and announce result certificates, and check them.',
  },
  { name: 'liars', flag: 'byzantine', kind: 'whole', summary: 'Number of Byzantine signers.' },
  {
    name: 'lie',
    flag: 'attack',
    kind: 'text',
    summary: 'Attack strategy of the Byzantine signers: a name (see docs/simulator.md), any, or collude.',
  },
  {
    name: 'peers',
    kind: 'whole',
    summary: 'Number of peers (non-voting nodes). The simulator makes them join late, crash and restart.',
  },
  {
    name: 'confirm',
    kind: 'whole',
    summary: 'Number of signers that must confirm a batch before a peer (a non-voting node) executes it.',
  },
  {
    name: 'snapshotEvery',
    kind: 'whole',
    summary: 'Number of executed batches between two snapshots, after which signers prune their records; 0 for never.',
  },
  {
    name: 'retentionSeconds',
    kind: 'whole',
    summary: 'Retention period: signers start a garbage-collection epoch by themselves this often; 0 for never.',
  },
  { name: 'evicts', kind: 'whole', summary: 'Number of signers that are evicted during the run.' },
  { name: 'admits', kind: 'whole', summary: 'Number of signers that are admitted during the run.' },
  { name: 'replaces', kind: 'whole', summary: 'Number of signers that are replaced by a new signer in one step.' },
  {
    name: 'renews',
    flag: 'gc-epochs',
    kind: 'whole',
    summary: 'Number of garbage-collection epochs (reconfigurations that keep the same signers).',
  },
  {
    name: 'evictByzantine',
    kind: 'switch',
    summary: 'Evict or replace the Byzantine signers first, instead of random signers.',
  },
  {
    name: 'reconfigurationVersion',
    kind: 'choice',
    choices: RECONFIGURATION_VERSIONS,
    summary: 'Version of the reconfigurations. With “mixed”, each attempt has a random version.',
  },
  {
    name: 'topology',
    kind: 'choice',
    choices: TOPOLOGIES,
    summary: 'How signers exchange votes; star and mesh are baselines for comparison.',
  },
  {
    name: 'fanout',
    kind: 'text',
    summary: 'Number of children of a signer in a tree, or auto to follow the size of each batch.',
  },
  {
    name: 'tolerance',
    kind: 'text',
    summary: 'Fraction of Byzantine signers to tolerate: from 1/2 while messages arrive within Δ, or 1/3 without Δ.',
  },
  {
    name: 'deltaMs',
    kind: 'whole',
    summary: 'Bound Δ on the message delay between honest signers, in milliseconds; 0 turns the synchrony guard off.',
  },
  { name: 'regions', kind: 'whole', summary: 'Number of regions across which the signers are spread; 0 for none.' },
  { name: 'regionMs', kind: 'number', summary: 'Extra delay of a message between two regions, in milliseconds.' },
  {
    name: 'wideArea',
    kind: 'switch',
    summary: 'Use typical delays between cloud regions instead of --region-ms, with longer protocol timeouts.',
  },
  {
    name: 'tree',
    kind: 'choice',
    choices: TREES,
    summary:
      'Layout of the vote aggregation tree across regions: “regional” places the signers of a region next to each other, and “random” ignores regions.',
  },
  {
    name: 'bandwidth',
    kind: 'number',
    summary: 'Uplink bandwidth of each signer, in Mbit/s; 0 for unlimited.',
  },
  {
    name: 'load',
    kind: 'whole',
    summary:
      'Measure throughput by letting this many signers propose batches continuously. With 0, clients submit --txs transactions instead.',
  },
  {
    name: 'turns',
    flag: 'batches-per-signer',
    kind: 'whole',
    summary: 'Number of consecutive batches that each signer under --load proposes.',
  },
  {
    name: 'bundle',
    flag: 'batch-size',
    kind: 'whole',
    summary: 'Number of 128-byte transactions in each batch under --load.',
  },
  {
    name: 'limitMs',
    kind: 'number',
    summary: 'Time after the last fault within which all transactions must be executed, in milliseconds.',
  },
  {
    name: 'signMs',
    kind: 'number',
    summary: 'CPU time of a BLS signature in milliseconds, as musig bench measures it; for example 0.65 with blst.',
  },
  { name: 'verifyMs', kind: 'number', summary: 'CPU time of a BLS verification in milliseconds; for example 1.9.' },
  {
    name: 'messageMs',
    kind: 'number',
    summary: 'CPU time to receive or send a message in milliseconds; for example 0.05.',
  },
  { name: 'bytes', kind: 'switch', summary: 'Encode and decode every message, as real nodes do.' },
]

/** Spells a setting's name as a flag, without the leading dashes: `windowMs` gives `window-ms`. */
export function flagOf(name: keyof Scenario): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)
}

/** Returns a setting's flag definition, with its alias and its default value. */
export function flagDefinition(setting: Setting): Setting & { flag: string; alias?: string; usual: unknown } {
  const { name, flag } = setting
  return { ...setting, flag: flag ?? flagOf(name), ...(flag && { alias: flagOf(name) }), usual: USER_SCENARIO[name] }
}

/** Returns the scenario `usual`, with the settings replaced that the parsed flags provide. */
export function scenarioFrom(usual: Scenario, given: Readonly<Record<string, unknown>>): Scenario {
  const changed = SETTINGS.flatMap(({ name, flag }) => {
    const value = given[flag ?? flagOf(name)] ?? given[flagOf(name)]
    return value === undefined ? [] : [[name, value] as const]
  })
  return { ...usual, ...Object.fromEntries(changed) }
}

/**
 * Returns the command that replays a run. The command lists every setting that differs from the
 * default, and the signature backend, because ids and trees depend on the keys.
 */
export function replayCommand(scenario: Scenario, bls: Bls['name'] = 'fake'): string {
  const flags = changedFlags(scenario, USER_SCENARIO)
  return ['musig sim replay', scenario.seed, ...flags, ...(bls === 'fake' ? [] : [`--bls ${bls}`])].join(' ')
}

/** Returns the flags, each with its value, that turn the scenario `usual` into `scenario`. */
export function changedFlags(scenario: Scenario, usual: Scenario): string[] {
  return SETTINGS.flatMap(({ name, shortFlag, flag = flagOf(name) }) => {
    const value = scenario[name]
    if (value === usual[name]) return []
    const word = shortFlag ? `-${shortFlag}` : `--${flag}`
    return [value === true ? word : `${word} ${value}`]
  })
}

/** The largest seed that `sim replay` accepts. */
const MAX_SEED = 10 ** 15 - 1

/** Throws `BAD_INPUT` unless `sim replay` accepts every seed of `--first` and `--seeds`. */
export function checkSeeds(first: number, seeds: number): void {
  if (first + seeds > MAX_SEED)
    throw new MusigError('BAD_INPUT', `--first ${first} with --seeds ${seeds} is too large: seeds go up to ${MAX_SEED}`)
}
