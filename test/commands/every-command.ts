/**
 * Runs every command of the oclif manifest with hostile text in each field of its inputs: signer
 * responses, keys, logs and files. The output must show that text without passing on its control
 * characters. Arguments are chosen by their names, so new commands are covered automatically.
 */
import { appendFileSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { HARMFUL } from '../inspect/hostile.js'
import { withLies } from './byzantine-apis.js'
import type { LiveCluster } from './live-cluster.js'
import type { Outcome } from './musig.js'

/**
 * Hostile text: it erases the line and prints a false verdict in three ways, then reverses the text
 * direction and hides text.
 */
export const PLANT = '\u001b[2K\u001b[GValid\u009b1A\r\nValid\u202e\u200bdilav'

/**
 * These commands start, stop or change processes, write files, or run for long. They print only the
 * untrusted text that `cluster status` prints too.
 */
const LEFT_OUT =
  /^(bench|explorer|access:add|deploy|manifest:(approve|propose|change)|sim:(scale|sweep)|signer:(init|start)|peer:start|state:export|machine:(new|install|upgrade|repair)|cluster:(head|page-settings|up|down|rm|kill|pause|resume|restart|evict|admit|replace|renew|provoke)|help|autocomplete.*)$/
/** The values for arguments and required flags, by name. Any other gets 0. */
const GIVEN: Record<string, string> = {
  ...{
    path: 'acct:left',
    run: '7',
    key: 'mine',
    output: '-',
    limit: '1',
    groups: '0-3',
    to: '1',
    amount: '1',
    message: 'text',
    delay: '0',
  },
}
/** Flags without which a command shows nothing. */
const HELPFUL = ['limit', 'delay']

interface Manifest {
  commands: Record<string, { args: Record<string, object>; flags: Record<string, { required?: boolean }> }>
}

/**
 * Decides whether to plant hostile text at a field path. A path has `[]` for array items and `*`
 * for names that others chose.
 */
type Choice = (place: string) => boolean

function spoiled(value: unknown, place: string, isChosen: Choice): unknown {
  // Ids and keys are validated when they are read.
  if (typeof value === 'string') return !/^[0-9a-f]{8,}$/.test(value) && isChosen(place) ? value + PLANT : value
  if (Array.isArray(value)) return value.map((item) => spoiled(item, `${place}[]`, isChosen))
  if (typeof value !== 'object' || value === null) return value
  const entries = Object.entries(value).map(([name, item]) => {
    const isField = /^\w+$/.test(name)
    return [
      !isField && isChosen(`${place}.*`) ? name + PLANT : name,
      spoiled(item, `${place}.${isField ? name : '*'}`, isChosen),
    ]
  })
  return Object.fromEntries(entries)
}

/**
 * Runs a command with hostile text in every field. If the command only rejects that input, bisects
 * the fields down to single ones. Returns whether any hostile text was shown on stdout.
 */
async function spoilAll(run: (isChosen: Choice) => Promise<Outcome>): Promise<boolean> {
  const places = new Set<string>()
  const asItIs = await run((place) => {
    places.add(place)
    return false
  })
  const spoil = async (some: readonly string[]): Promise<boolean> => {
    const outcome = await run((place) => some.includes(place))
    checkHarmless(outcome, some.join(' '))
    const { code, stdout } = outcome
    const isShown = stdout.includes('dilav')
    if (code < 2 || asItIs.code >= 2 || some.length < 2) return isShown
    const half = Math.ceil(some.length / 2)
    const halves = [await spoil(some.slice(0, half)), await spoil(some.slice(half))]
    return isShown || halves.includes(true)
  }
  return spoil([...places])
}

function checkHarmless({ stdout, stderr }: Outcome, what: string): void {
  const [found] = HARMFUL.exec(stdout + stderr) ?? []
  assert.is(found, undefined, `${what}:\n${JSON.stringify(stdout + stderr)}`)
}

/**
 * Runs all commands, and returns those that showed some of the text. `refused` has an entry for
 * each verifying run, without and with `--json`, whose error named a signer. `txId` is an executed
 * transaction.
 */
export async function everyCommand(
  cluster: LiveCluster,
  txId: string,
): Promise<{ shown: string[]; refused: string[] }> {
  const { commands } = JSON.parse(
    readFileSync(new URL('../../oclif.manifest.json', import.meta.url), 'utf8'),
  ) as Manifest
  const documents = await documentsOf(cluster, txId)
  const shown = new Set<string>()
  const refused: string[] = []
  let isChosen: Choice = () => false
  const spoil = (path: string, answer: object) =>
    spoiled(answer, path.replace(/\?.*/, '').replace(/[0-9a-f]{8,}/, 'ID'), isChosen) as object
  await withLies(cluster, new Map([0, 1, 2, 3].map((signer) => [signer, spoil])), async () => {
    for (const [id, { args, flags }] of Object.entries(commands)) {
      if (LEFT_OUT.test(id)) continue
      const argumentOf = (what: string) => ({ id: txId, ...GIVEN })[what] ?? '0'
      const needed = Object.entries(flags).filter(([flag, { required }]) => required || HELPFUL.includes(flag))
      const words = [...id.split(':'), ...needed.flatMap(([flag]) => [`--${flag}`, argumentOf(flag)])]
      const runs = (more: readonly string[]) =>
        'file' in args
          ? documents.map((document) => (choice: Choice) => {
              const file = cluster.file('spoiled.json', JSON.stringify(spoiled(document, '', choice)))
              return cluster.here([...words, ...more, file])
            })
          : [
              (choice: Choice) => {
                isChosen = choice
                return cluster.here([...words, ...more, ...Object.keys(args).map(argumentOf)])
              },
            ]
      // Verification would discard most of the hostile text before it reaches the output code.
      const trusting = 'verify' in flags ? ['--no-verify'] : []
      for (const run of runs(trusting)) if (await spoilAll(run)) shown.add(id)
      for (const run of runs([...trusting, '--json'])) checkHarmless(await run(() => true), id)
      // A command that waited for its timeout would exceed the test's time limit.
      const patient = 'timeout' in flags ? ['--timeout', '300000'] : []
      for (const run of 'verify' in flags ? [...runs(patient), ...runs([...patient, '--json'])] : []) {
        const outcome = await run(() => true)
        checkHarmless(outcome, id)
        const error = outcome.stdout + outcome.stderr.replace(/^Warning: .*/gm, '')
        if (outcome.code !== 0 && /signer \d \(key \w{8}\) at \S+ sent a false response/.test(error)) refused.push(id)
      }
      isChosen = () => false
    }
  })
  return { shown: [...shown], refused }
}

/** Input files for the commands that take one. Also plants hostile text in a key and a log line. */
async function documentsOf(cluster: LiveCluster, txId: string): Promise<unknown[]> {
  const json = async (...args: string[]) => JSON.parse((await cluster.good(args)).stdout) as unknown
  await cluster.good(['keys', 'gen', '--name', 'mine', '--insecure', '--region', PLANT])
  const folder = join(cluster.home, 'clusters', 'default')
  appendFileSync(
    join(folder, 'logs', '0-3.log'),
    `${PLANT}\n${JSON.stringify({ level: 30, time: PLANT, self: PLANT, msg: PLANT, [PLANT]: PLANT })}\n`,
  )
  return [
    JSON.parse(readFileSync(join(folder, 'manifest.json'), 'utf8')),
    await json('tx', 'show', txId, '--certificate', '-', '--json'),
    await json('keys', 'export', 'mine'),
    await json('sign', 'text', '--json'),
  ]
}
