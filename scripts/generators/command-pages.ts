/**
 * Removes the repetitions from the pages that `oclif readme` has just written. The flags that most
 * commands share move to an index page, any other flag is described under one of the commands that
 * take it, a usage leaves out the flags that are simply optional, and each summary stands once.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { present } from '../../src/lib/base/errors.js'
import { anchorOf, PrintedRows } from './repeated-rows.js'

const FOLDER = new URL('../../docs/reference/commands/', import.meta.url)
const INDEX = 'README.md'
const GLOBAL_FLAGS = /^GLOBAL FLAGS\n((?: {2}.*\n)+)\n?/gm
const REPEATED_SUMMARY = /^(.+)\n\n(```\nUSAGE\n(?:(?!```).*\n)*?DESCRIPTION\n) {2}\1\n\n?/gm
const FLAG_LIST = /^((?:[A-Z]+ )?FLAGS\n)((?: {2}.*\n|\n(?= {2}))+)\n?/gm
const FLAG_ENTRY = /^ {2}(?: {4})?-.*\n(?: {7}.*\n)*/gm
/** A list with long descriptions has each below its flag, and an empty line between two entries. */
const WIDE_FLAG_ENTRY = /^ {2}-.*\n(?: {6}.*\n|\n)*/gm
const CONTENTS = /^(?:\* \[`musig .*\n)+/m
const USAGE = /^USAGE\n((?: .*\n)+)/gm
/** The summary and the table of contents of a page that has one command. */
const SINGLE_COMMAND = /^(.+) (See also .+)\n\n\* \[.*\n(?=\n## .*\n\n\1\n)/m
const COMMAND = /^## `(.+)`\n[\s\S]*?^```\n[\s\S]*?^```\n/gm

/** These commands describe the flags that they share with others. Otherwise the first one does. */
const MAIN_COMMANDS = ['musig tx submit', 'musig sim run', 'musig signer start', 'musig machine upgrade']

function oneLine(entry: string): string {
  return entry.replace(/\s+/g, ' ').trim()
}

function entryPatternOf(list: string): RegExp {
  return list.includes('\n\n') ? WIDE_FLAG_ENTRY : FLAG_ENTRY
}

/** Returns the entries of a list of flags, each on one line. */
function entriesOf(list: string): string[] {
  return (list.match(entryPatternOf(list)) ?? []).map(oneLine)
}

/** Returns the name of a command without its arguments. */
function commandOf(heading: string): string {
  return heading.replace(/ [^a-z].*/, '')
}

/**
 * Replaces the optional flags of a usage by `[FLAGS]`. It keeps those that depend on or exclude
 * others, and the global flags that only some commands take.
 */
function shortenUsage(usage: string): string {
  const parts = oneLine(usage).match(/\[[^[\]]*\](?= |$)|\S+/g) ?? []
  let depth = 0
  const kept = parts.filter((part) => {
    const isPlain = depth === 0 && /^\[-(?!-json\b|-cluster\b)[\w-]+(?: [^ [\]]+)?\]$/.test(part)
    depth += part.split('[').length - part.split(']').length
    return !isPlain
  })
  const text = [...kept, ...(kept.length < parts.length && !kept.includes('[FLAGS]') ? ['[FLAGS]'] : [])].join(' ')
  return `USAGE\n  ${text.replace(/(.{1,112})(?: |$)/g, '$1\n    ').trimEnd()}\n`
}

/** Replaces a page's list of commands by one line of their names, without the topic and the arguments. */
function shortenContents(list: string): string {
  const links = [...list.matchAll(/\[`(.+)`\](\(.+\))/g)].map(
    ([, heading = '', target]) => `[\`${commandOf(heading).split(' ').at(-1)}\`]${target}`,
  )
  return `Commands: ${links.join(', ')}.\n`
}

/** Replaces the flags that another command describes in the same words by a link to it. */
function linkRepeatedFlags(pages: Map<string, string>): void {
  const commands = [...pages].flatMap(([name, page]) =>
    [...page.matchAll(COMMAND)].map(([text, heading = '']) => ({ name, text, heading })),
  )
  const main = commands.filter(({ heading }) => MAIN_COMMANDS.includes(commandOf(heading)))
  const printed = new PrintedRows()
  for (const { name, text, heading } of new Set([...main, ...commands])) {
    const { own, linked } = printed.split([...text.matchAll(FLAG_LIST)].flatMap(([, , list = '']) => entriesOf(list)))
    printed.add(`[\`${commandOf(heading)}\`](${name}#${anchorOf(heading)})`, own)
    if (linked.length === 0) continue
    const block = text.replace(FLAG_LIST, (_, title: string, list: string) => {
      const kept = list.replace(entryPatternOf(list), (entry) => (own.includes(oneLine(entry)) ? entry : ''))
      return kept && `${title}${kept.trimEnd()}\n\n`
    })
    const links = linked.map(({ section, rows }) => {
      const flags = rows.map((row) => `\`${/--[^= ]+/.exec(row)?.[0]}\``)
      return `For ${flags.join(', ')}, see ${section}.`
    })
    const shortened = `${block.replace(/\n\n```\n$/, '\n```\n')}\n${links.join(' ')}\n`
    pages.set(
      name,
      present(pages.get(name), name).replace(text, () => shortened),
    )
  }
}

const globalFlags = new Set<string>()
const rows: string[] = []
const pages = new Map<string, string>()
for (const name of readdirSync(FOLDER).sort()) {
  if (name === INDEX) continue
  const page = readFileSync(new URL(name, FOLDER), 'utf8')
  for (const [, list = ''] of page.matchAll(GLOBAL_FLAGS)) for (const entry of entriesOf(list)) globalFlags.add(entry)
  const [title, , , summary] = page.split('\n')
  rows.push(`| [${title}](${name}) | ${summary} |`)
  const shortened = page
    .replace(GLOBAL_FLAGS, '')
    .replace(USAGE, (_, usage: string) => shortenUsage(usage))
    .replace(REPEATED_SUMMARY, '$1\n\n$2')
    .replace(/^DESCRIPTION\n(?! )/gm, '')
    .replace(/\n\n```\n(?=\n|$)/g, '\n```\n')
    .replace('\n\n* [', ` See also the [global flags](${INDEX}#global-flags).\n\n* [`)
    .replace(SINGLE_COMMAND, '$2\n')
    .replace(CONTENTS, shortenContents)
  pages.set(name, shortened)
}
if (globalFlags.size === 0) throw new Error('the pages have no global flags; run “npm run docs” to write them again')
linkRepeatedFlags(pages)
for (const [name, page] of pages) writeFileSync(new URL(name, FOLDER), page)

const flagRows = [...globalFlags].sort().map((entry) => entry.replace(/^(\S+) (.*)/, '| `$1` | $2 |'))
const index = `# Commands

<!-- scripts/generators/command-pages.ts generates this page. -->

| Command | Purpose |
|---|---|
${rows.join('\n')}

## Global flags

Every command except \`help\` and \`autocomplete\` takes \`--home\` and \`--no-color\`. The usage of a command shows whether it takes the other two. \`[FLAGS]\` in a usage stands for its further flags, which are optional.

| Flag | Meaning |
|---|---|
${flagRows.join('\n')}
`
writeFileSync(new URL(INDEX, FOLDER), index)
