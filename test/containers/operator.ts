/** The operator of a cluster in the testbed, who types commands in a home folder. */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { commandIn } from '../docs/party.js'
import { until } from '../until.js'
import { LIMIT_MS, record, type Testbed } from './testbed.js'

export const PAGE = 'operating/deployment-targets.md'
export const IMAGE = 'localhost/musig:test'

const FILES = {
  passphrase: 'the passphrase of a test\n',
  'values.yaml': 'visits: 1000\n',
  'machine.js': `import 'musig:sandbox'
export function apply({ deps: [key] }, state) {
  state.set(key, (state.get(key) ?? 0) + 1)
  return { ok: true, result: state.get(key) }
}`,
  'version-2.js': `import 'musig:sandbox'
export function apply({ deps: [key] }, state) {
  state.set(key, { count: (state.get(key)?.count ?? 0) + 1 })
  return { ok: true, result: state.get(key).count }
}
export const dataVersion = 2
export const migrate = (key, count) => [[key, { count }]]`,
}

export class Operator {
  readonly home: string

  /** `onHost` is the function of the testbed that moves a command to the operator's host, if any. */
  constructor(
    readonly testbed: Testbed,
    name: string,
    private readonly onHost: readonly string[] = [],
  ) {
    this.home = join(testbed.folder, 'homes', name)
    mkdirSync(this.home, { recursive: true })
    for (const [file, text] of Object.entries(FILES)) writeFileSync(join(this.home, file), text, { mode: 0o600 })
  }

  /** Returns the arguments with which the testbed runs a shell command as this operator. */
  argumentsOf(command: string): string[] {
    const variables = [`HOME=${this.home}`, `MUSIG_PASSPHRASE_FILE=${join(this.home, 'passphrase')}`]
    return [...this.onHost, 'env', `--chdir=${this.home}`, ...variables, 'bash', '-ec', command]
  }

  /** Runs a command without recording it, and returns its output. */
  async ask(command: string): Promise<string> {
    return (await this.testbed.run(...this.argumentsOf(command))).trim()
  }

  async type(command: string): Promise<string> {
    record(`$ ${command}`)
    const output = await this.ask(command)
    if (output) record(output.replace(/\n/g, '\n         '))
    return output
  }

  /** Types the manual's command that begins with `start`. */
  follow(start: string, values: Record<string, string> = {}): Promise<string> {
    return this.type(commandIn(PAGE, start, values))
  }

  /** Types the next steps in the output of `musig deploy`, except those that `omitted` matches. */
  async followPrinted(output: string, omitted?: RegExp): Promise<void> {
    const steps = /Next:\n((?: {2}.*\n?)+)/.exec(output)?.[1]?.trim().split(/\n +/)
    assert.ok(steps, `no next steps in:\n${output}`)
    for (const step of steps) if (!omitted?.test(step)) await this.type(step)
  }

  /** Repeats a command until its output matches. */
  async awaitOutput(command: string, expected: RegExp): Promise<void> {
    let output = ''
    const matches = async () => {
      output = await this.ask(`${command} || true`)
      return expected.test(output)
    }
    record(`waiting for ${expected} from: ${command}`)
    await until(() => `${expected} from ${command}, whose last output was:\n${output}`, matches, LIMIT_MS, 4000)
  }

  awaitHealthy(): Promise<void> {
    return this.awaitOutput('musig cluster status --cluster bank', /^Healthy\n.*4 of 4 signers respond/)
  }

  /** Creates the keys and the archive. The retention period is short, so that epochs end often. */
  async createCluster(): Promise<void> {
    await this.follow('musig keys gen')
    const settings = '--machine machine.js --initial-values values.yaml --retention 1m'
    await this.follow('musig manifest create', { '--machine machine.js': settings })
  }

  /** Adds one to the initial value, and checks the result. */
  async writeFirstVisit(): Promise<void> {
    assert.match(await this.type('musig tx submit visit --deps visits --timeout 60000 --cluster bank'), /\b1001\b/)
  }

  /** Deploys the peer `reports`, and returns the command's output and the peer's key. */
  async deployPeer(target: 'compose' | 'kubernetes'): Promise<{ output: string; key: string }> {
    const output = await this.follow('musig deploy kubernetes bank/config --peer', {
      'postgres:@database-url,content=state': 'history:epochs',
      IMAGE,
      ...(target === 'compose' && { kubernetes: target, ' --namespace bank': '' }),
    })
    const key = /--peer ([0-9a-f]{64})/.exec(output)?.[1]
    assert.ok(key, output)
    return { output, key }
  }

  /** Waits until the peer at `api` has this value of `visits`, and checks that it needs a token. */
  async awaitPeer(api: string, value: RegExp): Promise<void> {
    const curl = `curl --silent --show-error --max-time 20 --cacert reports/api.pem ${api}/api/query?path=visits`
    await this.awaitOutput(`${curl} --header "Authorization: Bearer $(cat reports/secrets/token)"`, value)
    assert.equal(await this.type(`${curl} --output /dev/null --write-out '%{http_code}'`), '401')
  }

  /** Upgrades the application on the signers and the peer. */
  async upgrade(target: 'compose' | 'kubernetes'): Promise<void> {
    await this.type('musig manifest propose --machine version-2.js --out upgrade.json --cluster bank')
    await this.followPrinted(
      await this.type(`musig deploy ${target} --update --machine-file version-2.js --keys keys --out bank`),
    )
    await this.updatePeer(target)
    await this.type('musig manifest approve upgrade.json --all --keys keys --cluster bank')
    await this.type('musig manifest change upgrade.json upgrade.*.json --cluster bank')
    assert.match(await this.type('musig query visits --cluster bank'), /count\W+1001/)
  }

  async updatePeer(target: 'compose' | 'kubernetes'): Promise<void> {
    await this.followPrinted(await this.follow('musig deploy TARGET bank/config --peer', { TARGET: target }))
  }
}
