/**
 * Suggests the command that the user probably meant. Never prompts, because a script would hang
 * indefinitely.
 */
import type { Hook } from '@oclif/core'
import { distance } from 'fastest-levenshtein'
import { jsonText } from '../lib/base/sanitize-output.js'
import { JSON_SCHEMA, printWarning } from '../lib/tools/cli/base-command.js'
import { carriageReturnIn, dashIn } from '../lib/tools/cli/detect-typographic-dashes.js'
import { printNote, printResult } from '../lib/tools/cli/terminal-output.js'

/** The verbs of other tools, each with the verbs that mean the same here, best first. */
const SYNONYMS: readonly [typed: string, meant: string][] = [
  ['create start run launch init new', 'up gen new create add start run'],
  ['generate make', 'gen new create'],
  ['stop halt shutdown', 'down'],
  ['delete remove destroy rm del revoke', 'rm remove delete'],
  ['ls ps', 'list'],
  ['info describe get view health', 'status show'],
  ['send', 'submit'],
  ['signature', 'sig'],
  ['certificate', 'cert'],
  ['log', 'logs'],
]

/** The command of the typed topic that means what the typed verb means elsewhere. */
function synonymOf([topic, verb = '']: readonly string[], names: readonly string[]): string | undefined {
  const [, meant] = SYNONYMS.find(([typed]) => typed.split(' ').includes(verb)) ?? []
  const found = meant?.split(' ').find((each) => names.includes(`${topic}:${each}`))
  return found && `${topic} ${found}`
}

/**
 * The commands or topics most similar to the typed words, at most three, best first; empty if none
 * is similar.
 */
export function nearest(typed: readonly string[], names: readonly string[]): string[] {
  // The most similar spelling may mean the opposite: `stop` is only three letters away from `up`.
  const synonym = synonymOf(typed, names)
  if (synonym !== undefined) return [synonym]
  const [first = ''] = typed
  const scored = names.map((name) => {
    const words = name.split(':')
    // The topic may be missing: `up` is `cluster up`, and that is more likely than any misspelling.
    if (words.length > 1 && words.at(-1) === first) return { name: words.join(' '), off: 0.5, length: first.length }
    // A correct topic does not make the word after it any more similar.
    const from = words.length > 1 && words[0] === first ? 1 : 0
    const start = typed.slice(from, words.length).join(' ')
    return { name: words.join(' '), off: distance(start, words.slice(from).join(' ')), length: start.length }
  })
  // If the typed topic exists, the word after it is wrong.
  const near = scored.filter(({ off, length }) => off > 0 && off <= Math.max(1, Math.ceil(length / 3)))
  const best = Math.min(...near.map(({ off }) => off))
  const nearNames = near.filter(({ off }) => off === best).map(({ name }) => name)
  return [...new Set(nearNames)].sort().slice(0, 3)
}

/** Returns the longest prefix of the typed words that is a known topic. */
function knownTopic(typed: readonly string[], names: readonly string[]): readonly string[] {
  for (let length = typed.length; length > 0; length--)
    if (names.includes(typed.slice(0, length).join(':'))) return typed.slice(0, length)
  return []
}

const hook: Hook<'command_not_found'> = async function ({ id, argv, config }) {
  const typed = id.split(':').filter((word) => word !== '')
  const names = [...config.commandIDs, ...config.topics.filter((topic) => !topic.hidden).map((topic) => topic.name)]
  const command = knownTopic(typed, config.commandIDs)
  const near = nearest(typed, names).map((name) => `${config.bin} ${name}`)
  const hint =
    near.length > 0
      ? `did you mean ${near.join(' or ')}?`
      : `${[config.bin, ...knownTopic(typed, names)].join(' ')} --help lists the commands`
  // For a command without arguments, oclif searches for all typed words as one name.
  const message =
    command.length > 0
      ? (dashIn(typed) ?? `Unexpected argument: ${typed.slice(command.length).join(' ')} (see --help)`)
      : `no command ${config.bin} ${typed.join(' ')}: ${hint}`
  const warning = carriageReturnIn([...typed, ...(argv ?? [])])
  if (warning !== undefined) printWarning(warning)
  if (argv?.includes('--json')) printResult(jsonText({ schema: JSON_SCHEMA, error: { code: 'BAD_INPUT', message } }, 2))
  else printNote(`Error: ${message}`)
  this.exit(2)
}

export default hook
