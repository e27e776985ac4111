/** Gives `-h` a help of one screen, and groups the commands in the `--help` of a topic. */
import { type Command, Help, type Interfaces } from '@oclif/core'
import { COMMAND_GROUPS } from '../lib/tools/cli/command-groups.js'
import { shortCommandHelp, shortRootHelp, shortTopicHelp } from '../lib/tools/cli/short-help.js'
import { printDocument } from '../lib/tools/cli/terminal-output.js'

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
    const commands = this.sortedCommands.filter(({ id }) => id.startsWith(`${topic.name}:`))
    if (this.#isShort) return print(shortTopicHelp(topic.name, topic.description ?? '', commands))
    const groups = COMMAND_GROUPS[topic.name]
    if (!groups) return super.showTopicHelp(topic)
    const sections = Object.entries(groups).map(([heading, verbs]) => {
      const listed = verbs.flatMap((verb) => commands.filter(({ id }) => id === `${topic.name}:${verb}`))
      const rows = listed.map((command) => [command.id.replace(':', ' '), this.summary(command)])
      return `${this.section(heading, this.renderList(rows, { indentation: 2, spacer: '\n' }))}\n`
    })
    print([this.formatTopic(topic), ...sections])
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
