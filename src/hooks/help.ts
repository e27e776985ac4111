/** Gives `-h` a help of one screen, and leaves `--help` to oclif. */
import { type Command, Help, type Interfaces } from '@oclif/core'
import { shortCommandHelp, shortRootHelp, shortTopicHelp } from '../lib/cli/short-help.js'
import { printDocument } from '../lib/cli/terminal-output.js'

export default class MusigHelp extends Help {
  #isShort = false

  override async showHelp(argv: string[]): Promise<void> {
    this.#isShort = argv.includes('-h') && !argv.includes('--help')
    await super.showHelp(argv)
  }

  override async showCommandHelp(command: Command.Loadable): Promise<void> {
    if (!this.#isShort) return super.showCommandHelp(command)
    print(shortCommandHelp(command))
  }

  protected override async showTopicHelp(topic: Interfaces.Topic): Promise<void> {
    if (!this.#isShort) return super.showTopicHelp(topic)
    const commands = this.sortedCommands.filter(({ id }) => id.startsWith(`${topic.name}:`))
    print(shortTopicHelp(topic.name, topic.description ?? '', commands))
  }

  protected override async showRootHelp(): Promise<void> {
    if (!this.#isShort) return super.showRootHelp()
    const names = new Set(this.sortedCommands.map(({ id }) => id.replace(/:.*/, '')))
    print(shortRootHelp(this.config.pjson.oclif.description ?? '', [...names]))
  }
}

function print(lines: readonly string[]): void {
  printDocument(`${lines.join('\n')}\n`)
}
