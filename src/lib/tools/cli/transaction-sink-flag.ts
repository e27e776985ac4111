/** The flag `--sink` of commands that start a node: where executed transactions are sent. */
import { isAbsolute, sep } from 'node:path'
import { Flags } from '@oclif/core'
import { pathOf } from './path-flags.js'

/** Matches the text before a path in a sink: `jsonl:`, `history:`, `KIND:@` or a `-file` option. */
const BEFORE_PATH = /(^jsonl:|^history:|^\w+:@|,[a-z]+-file=)(?=([^,]+))/g

/** Resolves the relative paths in a sink specification against `folder`. */
export function sinkRelativeTo(folder: string, sink: string): string {
  return sink.replace(BEFORE_PATH, (_, before: string, path: string) =>
    isAbsolute(path) || path.startsWith('~/') ? before : before + folder + sep,
  )
}

export const sinkFlag = {
  sink: Flags.string({
    // Expands `~/` in file paths, which follow `jsonl:`, `history:`, `@` or a `-file` option.
    parse: async (typed) =>
      typed.replace(
        /(^jsonl:|^history:|^\w+:@|,[a-z]+-file=)(~\/)/g,
        (_, before: string, home: string) => before + pathOf(home),
      ),
    description:
      'Also deliver executed transactions, in order, to jsonl:FILE, postgres:URL or webhook:URL, or keep a history for “verify history” in history:DIR. postgres:URL,content=state keeps a table equal to the keyed state. May be repeated. Put a URL with a password or token into a file of mode 0600, and give postgres:@FILE. Options follow after commas, as in postgres://db.example/app,prefix=audit,password-file=FILE. See docs/building/data.md#sinks.',
    multiple: true,
    multipleNonGreedy: true,
    helpValue: 'KIND:TARGET',
  }),
}
