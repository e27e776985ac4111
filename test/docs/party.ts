/** An operator, customer or auditor, who types the manual's commands in a home folder on a host. */
import assert from 'node:assert/strict'
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { execa } from 'execa'
import { BIN } from '../commands/musig.js'
import { pageText } from './shell-examples.js'

type OnHost = (program: string, args: string[]) => [string, string[]]

/** Returns the first command on a page that begins with `start`, with the reader's own values. */
export function commandIn(page: string, start: string, values: Record<string, string> = {}): string {
  let command = pageText(page)
    .split(/[`\n]/)
    .find((text) => text.startsWith(start))
  assert.ok(command, `${page} has no command “${start}”`)
  for (const [example, value] of Object.entries(values)) {
    assert.ok(command.includes(example), `“${command}” has no “${example}”`)
    command = command.replaceAll(example, value)
  }
  return command
}

export class Party {
  readonly home: string

  constructor(
    readonly name: string,
    folder: string,
    readonly onHost: OnHost,
  ) {
    this.home = join(folder, name)
    mkdirSync(this.home)
    writeFileSync(this.at('passphrase'), `the passphrase of ${name}\n`, { mode: 0o600 })
  }

  at(...path: string[]): string {
    return join(this.home, ...path)
  }

  /** Returns the output, or throws. The host's /etc and /var are below the folder `root`. */
  async run(command: string): Promise<string> {
    const moved = command.replace(/^sudo /, '').replace(/ (?=\/(etc|var)\/)/g, ` ${this.at('root')}`)
    const script = `musig() { '${process.execPath}' '${BIN}' "$@"; }\n${moved}`
    const env = {
      PATH: process.env['PATH'] ?? '',
      HOME: this.home,
      MUSIG_HOME: this.at('musig'),
      MUSIG_PASSPHRASE_FILE: this.at('passphrase'),
    }
    const [program, args] = this.onHost('bash', ['-ec', script])
    return (await execa(program, args, { cwd: this.home, env, extendEnv: false, stdin: 'ignore' })).stdout
  }

  /** Copies files into the home folders of others. */
  send(files: readonly string[], receivers: readonly Party[]): void {
    for (const file of files)
      for (const target of receivers.map((receiver) => receiver.at(basename(file))))
        if (target !== this.at(file)) cpSync(this.at(file), target)
  }
}
