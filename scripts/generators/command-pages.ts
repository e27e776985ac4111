/**
 * Removes the repetitions from the pages that `oclif readme` has just written. The flags that most
 * commands share move to an index page, and each command has its summary once.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'

const FOLDER = new URL('../../docs/reference/commands/', import.meta.url)
const INDEX = 'README.md'
const GLOBAL_FLAGS = /^GLOBAL FLAGS\n((?: {2}.*\n)+)\n?/gm
const REPEATED_SUMMARY = /^(.+)\n\n(```\nUSAGE\n(?:(?!```).*\n)*?DESCRIPTION\n) {2}\1\n\n?/gm

/** Returns the entries of a list of flags, each on one line. */
function entriesOf(list: string): string[] {
  return list.split(/^ {2}(?=-)/m).flatMap((entry) => entry.replace(/\s+/g, ' ').trim() || [])
}

const globalFlags = new Set<string>()
const rows: string[] = []
for (const name of readdirSync(FOLDER).sort()) {
  if (name === INDEX) continue
  const page = readFileSync(new URL(name, FOLDER), 'utf8')
  for (const [, list = ''] of page.matchAll(GLOBAL_FLAGS)) for (const entry of entriesOf(list)) globalFlags.add(entry)
  const [title, , , summary] = page.split('\n')
  rows.push(`| [${title}](${name}) | ${summary} |`)
  const shortened = page
    .replace(GLOBAL_FLAGS, '')
    .replace(REPEATED_SUMMARY, '$1\n\n$2')
    .replace(/^DESCRIPTION\n(?! )/gm, '')
    .replace(/\n\n```\n(?=\n|$)/g, '\n```\n')
    .replace('\n\n* [', ` See also the [global flags](${INDEX}#global-flags).\n\n* [`)
  writeFileSync(new URL(name, FOLDER), shortened)
}
if (globalFlags.size === 0) throw new Error('the pages have no global flags; run “npm run docs” to write them again')

const flagRows = [...globalFlags].sort().map((entry) => entry.replace(/^(\S+) (.*)/, '| `$1` | $2 |'))
const index = `# Commands

<!-- scripts/generators/command-pages.ts generates this page. -->

| Command | Purpose |
|---|---|
${rows.join('\n')}

## Global flags

The usage of each command lists which of these flags it takes.

| Flag | Meaning |
|---|---|
${flagRows.join('\n')}
`
writeFileSync(new URL(INDEX, FOLDER), index)
