/** `musig machine new`: writes a project for a new state machine. */
import { lstatSync } from 'node:fs'
import { basename, dirname, join, sep } from 'node:path'
import { Flags } from '@oclif/core'
import { shellWord } from '../../lib/base/errors.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { fileArg, fileFlag } from '../../lib/tools/cli/path-flags.js'
import { MACHINE_LANGUAGES, PROJECT_TEMPLATES, writeMachineProject } from '../../lib/tools/cluster/starter-project.js'

export default class MachineNew extends MusigCommand {
  static override summary = 'Create a project for a keyed state machine, with example code, tests and instructions.'
  static override description =
    'Creates the folder NAME and never overwrites existing files. A TypeScript state machine is bundled into one JavaScript file, which runs in the sandbox; a Python state machine runs in subprocesses of each signer. The project’s README explains how to test and run it. The full guides are docs/building/tables.md for the templates “app” and “service”, and docs/building/without-the-library.md for “plain”.'
  static override examples = [
    '<%= config.bin %> machine new bookings --template app',
    '<%= config.bin %> machine new invoices --template service',
    '<%= config.bin %> machine new counters',
    '<%= config.bin %> machine new counters --language python',
  ]
  static override args = {
    name: fileArg({ description: 'The project’s folder, whose last part names the project.', required: true }),
  }
  static override flags = {
    language: Flags.option({
      description: 'The language of the state machine.',
      options: MACHINE_LANGUAGES,
      default: 'ts' as const,
    })(),
    template: Flags.option({
      description:
        '“app” is a whole product in TypeScript, with tables, accounts, a page and a login server. “service” is for companies without customers, and has tables and one back end. “plain” is a small state machine without a library.',
      options: PROJECT_TEMPLATES,
      default: 'plain' as const,
    })(),
    package: fileFlag({
      description:
        'The source of the project’s musig-paxos dependency: an npm version, a file or a folder (default: the package that runs this command, which an installed musig packs into the project’s folder vendor).',
      helpValue: 'SPEC',
    }),
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(MachineNew)
    const { root } = this.config
    const { language, template } = flags
    const name = basename(args.name)
    const templates = join(root, 'templates', 'machine')
    const musig = flags.package ?? root
    const packsMusig = flags.package === undefined && isInstalled(root)
    const { folder, files } = await writeMachineProject({
      name,
      language,
      template,
      parent: dirname(args.name),
      templates,
      musig,
      packsMusig,
      onPacking: () => this.note('Packing musig into the project, which takes some seconds'),
    })
    const up = `npx musig cluster up --cluster ${name} --machine`
    const steps = {
      ts: [
        'npx musig keys gen --kind client --name admin --insecure',
        `${up} dist/machine.js --initial-values initial-values.yaml`,
        'node build/client.js set apples 10',
      ],
      python: ['npm test', `${up} machine.py`],
    }
    const next = [
      `cd ${shellWord(args.name)}`,
      'npm install',
      ...(template === 'plain' ? steps[language] : ['npm run dev']),
    ]
    this.log(`Wrote ${folder}: ${files.join(', ')}.`)
    this.log(`Next: ${next.join(' && ')}`)
    return { name, language, template, folder, files, next }
  }
}

/**
 * Whether npm has installed this command, in a place that other machines do not have. A clone that is
 * installed globally stays where it is, and is started through a link.
 */
function isInstalled(root: string): boolean {
  const isStartedByLink = lstatSync(process.argv[1] ?? '', { throwIfNoEntry: false })?.isSymbolicLink() === true
  return isStartedByLink || root.split(sep).includes('node_modules')
}
