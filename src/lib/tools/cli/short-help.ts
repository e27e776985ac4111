/** Lays out the help of `-h`, which fits one screen. `--help` has everything. */
import type { Command } from '@oclif/core'
import { columns, pad, wrap } from '../../base/terminal-width.js'
import { EVERYDAY_COMMANDS, EVERYDAY_FLAGS } from './everyday-flags.js'

const WIDTH = 80
/** A standard terminal has 24 lines, and the next prompt takes one. */
const HEIGHT = 23
const EXAMPLES = 3
/** A longer list of values would leave no room for the description. */
const MAX_VALUE_COLUMNS = 16
const GLOBAL_FLAGS = ['cluster', 'json']

type Described = Pick<Command.Cached, 'id' | 'summary' | 'description' | 'args' | 'flags' | 'examples' | 'strict'>
type Row = readonly [name: string, description: string]

/** The summary, the usage, the everyday flags and three examples of a command. */
export function shortCommandHelp(command: Described): string[] {
  const name = `musig ${command.id.replaceAll(':', ' ')}`
  const args = Object.values(command.args)
  const more = command.strict === false ? '...' : ''
  const argumentNames = args.map((arg, i) => {
    const word = `${arg.name.toUpperCase()}${i === args.length - 1 ? more : ''}`
    return arg.required ? word : `[${word}]`
  })
  const flags = everydayFlagsOf(command)
  const required = flags.filter(({ flag }) => flag.required).map(({ flag }) => labelOf(flag))
  const usage = wrap(['Usage:', name, ...argumentNames, ...required, '[FLAGS]'].join(' '), WIDTH)
  const head = [...wrap(summaryOf(command), WIDTH), '', ...usage, '']
  const examples = examplesOf(command)
  const foot = [...(examples.length > 0 ? ['', 'Examples:', ...examples] : []), '', `All flags: ${name} --help`]
  const rows: Row[] = [
    ...args.map(
      (arg): Row => [arg.name.toUpperCase(), arg.options?.join(', ') ?? firstSentence(arg.description ?? '')],
    ),
    ...flags.map(({ flag, description }): Row => [labelOf(flag), description]),
  ]
  const shown = mostThatFit(rows.length, (count) => [...head, ...listOf(rows.slice(0, count)), ...foot])
  return shown.filter((line, i) => line !== '' || shown[i - 1] !== '')
}

/** The commands of a topic, each with its summary while there is room. */
export function shortTopicHelp(topic: string, description: string, commands: readonly Described[]): string[] {
  const first = EVERYDAY_COMMANDS[topic] ?? []
  const rank = ([verb]: Row) => (first.includes(verb) ? first.indexOf(verb) : first.length)
  const rows = commands
    .map((command): Row => [command.id.slice(topic.length + 1), summaryOf(command)])
    .sort((x, y) => rank(x) - rank(y))
  return mostThatFit(rows.length, (count) => {
    const others = rows.slice(count).map(([verb]) => verb)
    return [
      ...wrap(description, WIDTH),
      '',
      `Usage: musig ${topic} COMMAND`,
      '',
      ...listOf(rows.slice(0, count)),
      ...(others.length > 0 ? ['', ...wrap(`Also: ${others.join(', ')}`, WIDTH)] : []),
      '',
      `More: musig ${topic} COMMAND -h, or musig ${topic} --help`,
    ]
  })
}

/** The program's description, which has the first commands, and the names of the others. */
export function shortRootHelp(description: string, names: readonly string[]): string[] {
  const [title = '', ...rest] = description.split('\n')
  return [
    title,
    '',
    ...rest,
    '',
    ...wrap(`All commands: ${[...names].sort().join(', ')}`, WIDTH),
    '',
    'More: musig COMMAND -h, or musig --help',
  ]
}

/** Returns the page with the most rows that fits the screen. */
function mostThatFit(rows: number, pageOf: (rows: number) => string[]): string[] {
  const heightOf = (page: string[]) => page.reduce((sum, line) => sum + Math.ceil((columns(line) || 1) / WIDTH), 0)
  let count = rows
  while (count > 0 && heightOf(pageOf(count)) > HEIGHT) count--
  return pageOf(count)
}

function everydayFlagsOf({ id, flags }: Described): { flag: Command.Flag.Cached; description: string }[] {
  const all = Object.values(flags).filter(({ hidden }) => !hidden)
  const own = EVERYDAY_FLAGS[id] ?? all.filter(({ helpGroup }) => helpGroup !== 'GLOBAL').map(({ name }) => name)
  const entries = [...own, ...GLOBAL_FLAGS].flatMap((entry) => {
    const [name, ...words] = entry.split(' ')
    const flag = all.find((each) => each.name === name)
    return flag ? [{ flag, description: words.join(' ') || firstSentence(flag.description ?? '') }] : []
  })
  return entries.sort((x, y) => Number(y.flag.required === true) - Number(x.flag.required === true))
}

function labelOf(flag: Command.Flag.Cached): string {
  if (flag.char === flag.name && flag.type === 'option') return `-${flag.char} ${flag.helpValue}`
  const short = flag.char ? `-${flag.char}, ` : ''
  if (flag.type === 'boolean') return `${short}--${flag.allowNo ? '[no-]' : ''}${flag.name}`
  const values = [flag.helpValue ?? flag.options?.join('|') ?? 'VALUE'].flat().join(' ')
  return `${short}--${flag.name} ${values.length > MAX_VALUE_COLUMNS ? flag.name.toUpperCase() : values}`
}

/** The first example, and then those that fit into a line before longer ones. */
function examplesOf({ examples = [] }: Described): string[] {
  const isLong = (line: string) => Number(columns(line) > WIDTH)
  const lines = examples
    .map((example) => (typeof example === 'string' ? example : example.command).replace(/^(\$ )?/, '  '))
    .map((line) => line.replaceAll('<%= config.bin %>', 'musig'))
  return [...lines.slice(0, 1), ...lines.slice(1).sort((x, y) => isLong(x) - isLong(y))].slice(0, EXAMPLES)
}

function listOf(rows: readonly Row[]): string[] {
  const width = Math.max(0, ...rows.map(([name]) => columns(name)))
  return rows.flatMap(([name, description]) =>
    wrap(description, WIDTH - width - 4).map((line, i) => `  ${pad(i === 0 ? name : '', width)}  ${line}`.trimEnd()),
  )
}

function summaryOf({ summary, description }: Described): string {
  return summary ?? firstSentence(description ?? '')
}

function firstSentence(text: string): string {
  return text.split(/(?<=\.) (?=[A-Z“-])|\n/, 1)[0] ?? ''
}
