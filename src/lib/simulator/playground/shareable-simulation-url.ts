/**
 * Encodes a run in the URL fragment (the part after #) of the play page: its seed, its non-default
 * settings, and the user's actions. Opening the URL replays the run.
 */
import { MusigError } from '../../base/errors.js'
import { boundsOf, parseTolerance } from '../../protocol/model/manifest.js'
import { DEFAULT_SCENARIO, type Scenario, validateScenario } from '../scenario.js'
import { flagOf, SETTINGS } from '../scenario-flags.js'
import { MAX_SIGNERS } from './settings-fields.js'
import { formatActions, parseActions, type TimedAction } from './user-actions.js'

/** A run as a URL fragment describes it. `lesson` names the lesson that accompanies the run. */
export interface RunDescription {
  readonly scenario: Scenario
  readonly acts: readonly TimedAction[]
  readonly lesson?: string | undefined
}

/** The default scenario of the play page: five signers and no transactions. */
export const DEFAULT_PLAY_SCENARIO: Scenario = {
  ...DEFAULT_SCENARIO,
  n: 5,
  txs: 0,
  delay: '5-15',
  contention: 0,
  windowMs: 0,
}

/** Returns the URL fragment of a run, without the #. */
export function formatFragment({ scenario, acts, lesson }: RunDescription): string {
  const settings = SETTINGS.flatMap(({ name }) =>
    scenario[name] === DEFAULT_PLAY_SCENARIO[name]
      ? []
      : [`${flagOf(name)}=${encodeURIComponent(String(scenario[name]))}`],
  )
  return [
    ...(lesson === undefined ? [] : [`lesson=${encodeURIComponent(lesson)}`]),
    `seed=${scenario.seed}`,
    ...settings,
    ...(acts.length === 0 ? [] : [`do=${formatActions(acts)}`]),
  ].join('&')
}

/** Parses a URL fragment. Throws `BAD_INPUT` with the name of the invalid parameter. */
export function parseFragment(address: string): RunDescription {
  const given = new Map(
    address
      .replace(/^#/, '')
      .split('&')
      .filter((part) => part !== '')
      .map((part) => [part.split('=', 1)[0] ?? '', part.slice(part.indexOf('=') + 1)] as const),
  )
  const take = (name: string): string | undefined => {
    const value = given.get(name)
    given.delete(name)
    return value
  }
  const lesson = take('lesson')
  const done = take('do') ?? ''
  const seed = parseNumber('seed', take('seed') ?? String(DEFAULT_PLAY_SCENARIO.seed))
  const settings = SETTINGS.flatMap(({ name }) => {
    const typed = take(flagOf(name))
    return typed === undefined ? [] : [[name, parseSetting(name, typed)] as const]
  })
  const [unknown] = given.keys()
  if (unknown !== undefined) throw new MusigError('BAD_INPUT', `the URL has an unknown parameter: ${unknown}`)
  const scenario: Scenario = { ...DEFAULT_PLAY_SCENARIO, ...Object.fromEntries(settings), seed }
  checkPlayable(scenario)
  return { scenario, acts: parseActions(done, scenario.n), lesson }
}

/** Checks that the play page can display a scenario. Throws `BAD_INPUT` if it cannot. */
export function checkPlayable(scenario: Scenario): void {
  if (scenario.n < 1 || scenario.n > MAX_SIGNERS)
    throw new MusigError('BAD_INPUT', `n is ${scenario.n}; 1 to ${MAX_SIGNERS} signers can be shown`)
  validateScenario(scenario, boundsOf(scenario.n, parseTolerance(scenario.tolerance)))
}

function parseSetting(name: keyof Scenario, typed: string): string | number | boolean {
  const usual = DEFAULT_PLAY_SCENARIO[name]
  if (typeof usual === 'number') return parseNumber(flagOf(name), typed)
  if (typeof usual === 'boolean') return typed === 'true'
  try {
    return decodeURIComponent(typed)
  } catch {
    throw new MusigError('BAD_INPUT', `${flagOf(name)} is not valid URL encoding: ${typed}`)
  }
}

function parseNumber(name: string, typed: string): number {
  if (!/^\d{1,15}(\.\d{1,9})?$/.test(typed)) throw new MusigError('BAD_INPUT', `${name} is “${typed}”, not a number`)
  return Number(typed)
}
