/**
 * Reads the scenario file of `cluster up --file`: the cluster's settings, the latencies between its
 * signers, the load, timed events, and the limits to check. The fields are flags of `musig cluster
 * up` and `musig bench`, and the events are `musig cluster` commands.
 */
import { existsSync, statSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { type Command, Parser } from '@oclif/core'
import { MusigError } from '../../base/errors.js'
import { excerpt, listOf, normalized } from '../../base/normalize-user-input.js'
import { readDurationSeconds } from '../../base/time.js'
import { MACHINE_NAMES } from '../../protocol/machines/built-in-machines.js'
import { isBuiltInVersion } from '../../protocol/machines/state-machine-versions.js'
import { parseNodes } from './parse-node-names.js'
import { throwAt } from './parse-yaml.js'
import { pathOf } from './path-flags.js'
import { type Field, fieldsToArguments, isEmpty, parseFields, withErrorLocation } from './read-flags-from-yaml.js'
import { nameOf, readTextInput } from './read-input.js'
import { sinkRelativeTo } from './transaction-sink-flag.js'

/** A timed `musig cluster` command of the scenario. */
export interface PlannedEvent {
  /** The time after the load has begun. */
  afterMs: number
  /** The words after `musig cluster`. */
  words: string[]
  location: string
}

/** A parsed scenario file. */
export interface Plan {
  /** The arguments for `musig cluster up`. */
  up: string[]
  /**
   * The one-way latency between signers of two regions in milliseconds. `longestMs` is the largest
   * latency.
   */
  distanceMs: (one: string, other: string) => number
  longestMs: number
  /** The arguments for `musig bench`; undefined if there is no load. */
  load: string[] | undefined
  /** The events, sorted by time. */
  events: PlannedEvent[]
  /** The limit for each measurement, by name. */
  hold: ReadonlyMap<string, number>
}

/** The context that is needed to validate a scenario file. */
export interface PlanRules {
  /** Loads a command by its name, such as `cluster up`. */
  command: (name: string) => Promise<Command.Class | undefined>
  /** Returns the number of signers that a new cluster with these flags gets. */
  defaultSize: (flags: ClusterFlags) => number
  /** The names of the measurements that can have limits. */
  measured: readonly string[]
  /** Called with a line about each part of the file that is valid but probably not intended. */
  warn: (line: string) => void
}

/** The flags of `cluster up` that the other parts of a scenario depend on. */
export interface ClusterFlags {
  count?: number
  regions?: string
  tolerance?: string
  delta?: number
  machine?: string
  genesis?: string
  'initial-values'?: string
}

/** The flags of `cluster up` that a scenario file cannot set. */
const COMMAND_LINE_ONLY_FLAGS = [
  'cluster',
  'file',
  'foreground',
  'explorer',
  'keys',
  'passphrase-file',
  'allow-unsandboxed',
]
/** The flags of `bench` that describe the load. */
const LOAD_FLAGS = [
  'seconds',
  'clients',
  'rate',
  'group',
  'payload',
  'keys',
  'conflicts',
  'hot-keys',
  'zipf',
  'entries',
]
/** The `musig cluster` commands that can be events. */
const EVENTS = ['admit', 'evict', 'heal', 'kill', 'link', 'partition', 'pause', 'renew', 'restart', 'resume']
/** The events whose arguments name signers or peers. */
const EVENTS_WITH_NODES = ['evict', 'kill', 'pause', 'restart', 'resume']
const MAX_MS = 60_000
const MAX_SECONDS = 86_400

/** Reads a scenario file. Throws `BAD_INPUT` or `BAD_ENCODING` with the line and the field. */
export async function readPlan(file: string, rules: PlanRules): Promise<Plan> {
  const fields = parseFields(await readTextInput(file), nameOf(file))
  const own = (name: string) => fields.find((field) => field.name === name && !isEmpty(field.value))
  const upFlags = Object.entries((await rules.command('cluster up'))?.flags ?? {})
  const flags = Object.fromEntries(upFlags.filter(([name]) => !COMMAND_LINE_ONLY_FLAGS.includes(name)))
  const more = ['distance', 'load', 'at', 'hold']
  const up: string[] = []
  for (const field of fields.filter(({ name }) => !more.includes(name)))
    for (const word of await fieldsToArguments([field], flags, more)) up.push(relativeTo(folderOf(file), word, field))
  const given = (await Parser.parse(up, { flags })).flags as ClusterFlags
  const { regions = '' } = given
  const events = await eventsIn(own('at'), rules, given.count ?? rules.defaultSize(given))
  // Unlike other empty sections, `load: {}` has a meaning: the default load.
  const load = fields.find(({ name, value }) => name === 'load' && value !== null)
  return {
    up,
    ...distancesIn(own('distance'), regions === '' ? [] : regions.split(',').map(normalized), rules),
    load: await loadIn(load, rules),
    events: events.sort((a, b) => a.afterMs - b.afterMs),
    hold: new Map(
      own('hold')
        ?.fields()
        .map((field): [string, number] => {
          if (!rules.measured.includes(field.name))
            throwAt(field.location, `this is not measured; there are ${rules.measured.join(', ')}`)
          return [field.name, numberIn(field, Number.MAX_SAFE_INTEGER)]
        }),
    ),
  }
}

/** The folder that paths in the file are relative to. For a pipe it is the working directory. */
function folderOf(file: string): string {
  const isOnDisk = file !== '-' && !file.startsWith('/dev/') && statSync(file).isFile()
  return resolve(isOnDisk ? dirname(file) : '.')
}

/** Resolves the relative paths in a field's command-line argument against `folder`. */
function relativeTo(folder: string, word: string, { location }: Field): string {
  const [, name, value = ''] = /^--([^=]+)=(.*)$/s.exec(word) ?? []
  if (name === 'sink') return `--sink=${sinkRelativeTo(folder, value)}`
  if (name === 'genesis' || name === 'initial-values') return `--${name}=${pathOf(resolve(folder, pathOf(value)))}`
  if (name !== 'machine' || MACHINE_NAMES.includes(value)) return word
  const path = pathOf(resolve(folder, pathOf(value)))
  if (existsSync(path)) return `--machine=${path}`
  if (isBuiltInVersion(value)) return word
  throw new MusigError(
    /[/\\.]/.test(value) ? 'NOT_FOUND' : 'BAD_INPUT',
    `${location}: “${excerpt(value)}” is not a built-in state machine (${MACHINE_NAMES.join(', ')}), and ${path} does not exist; paths are relative to this file`,
  )
}

/**
 * `distance: 40`, or from region to region: `distance: {eu: {us: 40}}`. A region without any
 * distance is an error. A missing pair of regions that both have other distances gets a warning.
 */
function distancesIn(
  field: Field | undefined,
  regions: readonly string[],
  { warn }: PlanRules,
): Pick<Plan, 'distanceMs' | 'longestMs'> {
  if (!field) return { distanceMs: () => 0, longestMs: 0 }
  if (typeof field.value !== 'object') {
    const ms = numberIn(field, MAX_MS)
    return { distanceMs: (one, other) => (regions.length > 0 && one === other ? 0 : ms), longestMs: ms }
  }
  const known = new Map<string, number>()
  const pair = (one: string, other: string) => JSON.stringify([one, other].sort())
  const rows = field.fields()
  for (const { name, location } of rows.flatMap((row) => [row, ...row.fields()]))
    if (!regions.includes(normalized(name)))
      throwAt(location, `“regions” has no such region; it has ${regions.join(', ') || 'none'}`)
  for (const one of rows)
    for (const other of one.fields()) {
      const [key, ms] = [pair(normalized(one.name), normalized(other.name)), numberIn(other, MAX_MS)]
      if ((known.get(key) ?? ms) !== ms)
        throwAt(
          other.location,
          `the distance between ${one.name} and ${other.name} is given as both ${known.get(key)} and ${ms} ms; it is the same in both directions, so give it once`,
        )
      known.set(key, ms)
    }
  const names = [...new Set(regions)]
  const missingFrom = (one: string, others = names) =>
    others.filter((other) => other !== one && !known.has(pair(one, other)))
  const isolated = names.find((one) => names.length > 1 && missingFrom(one).length === names.length - 1)
  if (isolated !== undefined)
    throwAt(
      field.location,
      `the table has no distance from ${isolated} to ${listOf(missingFrom(isolated))}; add it, as 0 if there is no delay`,
    )
  if (known.size === 0) throwAt(field.location, 'the table has no distances; add them, or remove the table')
  for (const [i, one] of names.entries()) {
    const later = missingFrom(one, names.slice(i))
    if (later.length > 0)
      warn(
        `${field.location}: the table has no distance from ${one} to ${listOf(later)}, so these messages are not delayed; add it, as 0 if that is intended`,
      )
  }
  return { distanceMs: (one, other) => known.get(pair(one, other)) ?? 0, longestMs: Math.max(0, ...known.values()) }
}

async function loadIn(field: Field | undefined, { command }: PlanRules): Promise<string[] | undefined> {
  const flags = Object.entries((await command('bench'))?.flags ?? {})
  return (
    field && fieldsToArguments(field.fields(), Object.fromEntries(flags.filter(([name]) => LOAD_FLAGS.includes(name))))
  )
}

/** Parses the events, which are keyed by seconds: `5: kill 3`, or a list of such commands. */
async function eventsIn(field: Field | undefined, rules: PlanRules, count: number): Promise<PlannedEvent[]> {
  const events = (field?.fields() ?? []).flatMap(({ name, value, location }): PlannedEvent[] => {
    const seconds = (/^\d/.test(name) ? readDurationSeconds(name) : undefined) ?? Number(name)
    if (!(seconds >= 0 && seconds <= MAX_SECONDS)) throwAt(location, `it is not a time from 0 to ${MAX_SECONDS} s`)
    return (value === null ? [] : [value].flat()).map((text) => {
      if (typeof text !== 'string') throwAt(location, 'it needs a command of musig cluster, as in “kill 3”')
      return { afterMs: seconds * 1000, words: text.trim().split(/\s+/), location }
    })
  })
  const admitted = events.filter(({ words: [verb] }) => verb === 'admit').length
  for (const { words, location } of events) await checkEvent(words, location, rules, count + admitted)
  return events
}

/** Throws `BAD_INPUT` unless the event is a valid command for a cluster of this size. */
async function checkEvent(
  [verb = '', ...words]: string[],
  location: string,
  { command }: PlanRules,
  n: number,
): Promise<void> {
  const known = EVENTS.includes(verb) ? await command(`cluster ${verb}`) : undefined
  if (!known) throwAt(location, `“${verb}” is not a command that a scenario can run; there are ${EVENTS.join(', ')}`)
  const { argv } = await withErrorLocation(location, () =>
    Parser.parse(words, { flags: known.flags, args: known.args, strict: known.strict }),
  )
  // These commands parse their node arguments only when they run, so the arguments are checked
  // here.
  if (EVENTS_WITH_NODES.includes(verb)) await withErrorLocation(location, async () => parseNodes(argv))
  for (const [, peer, number] of argv.join(' ').matchAll(/(peer:)?(\d+)/g))
    if (peer === undefined && Number(number) >= n)
      throwAt(location, `there is no signer ${number}; they are numbered 0 to ${n - 1}`)
}

function numberIn({ value, location }: Field, max: number): number {
  const number = typeof value === 'string' && value.trim() !== '' ? Number(value) : value
  if (typeof number !== 'number' || !(number >= 0 && number <= max))
    throwAt(location, `it is not a number from 0 to ${max}`)
  return number
}
