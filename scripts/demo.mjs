/**
 * Runs the demo: builds the clone, starts 31 signers in a temporary folder, submits transactions
 * through several signers at once, inspects the results with the CLI, catches a Byzantine signer,
 * verifies the evidence after the cluster has stopped, and cleans up. `npm run demo -- -n 7` uses a
 * smaller cluster.
 */
import { spawn } from 'node:child_process'
import { copyFileSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { styleText } from 'node:util'
import { main, ready, root } from './build/ready.mjs'

const musigBin = join(root, 'bin', 'run.js')
const SIGNERS = 31
/** The Byzantine signer. */
const LIAR = '3'
const COLOR = process.stdout.isTTY === true && !process.env['NO_COLOR'] && !process.argv.includes('--no-color')

/** Six accounts, opened separately, so that no two transactions share a key. */
const OPENINGS = ['alice', 'bob', 'carol', 'charlie', 'dave', 'erin'].map((account) => ({
  op: 'open',
  account,
  amount: 100,
}))

/** Two payments that share no account. */
const PAYMENTS = [
  { op: 'transfer', from: 'alice', to: 'bob', amount: 10 },
  { op: 'transfer', from: 'carol', to: 'charlie', amount: 5 },
]

/** Dave tries to spend 160 of his 100. */
const DOUBLE_SPEND = [
  { op: 'transfer', from: 'dave', to: 'erin', amount: 80 },
  { op: 'transfer', from: 'dave', to: 'alice', amount: 80 },
]

/** Spreads the transactions over the signers. Through a single signer they would not race. */
const THROUGH_ALL = ['--to', 'any', '--timeout', '30000']

/** @param {'bold' | 'cyan'} style @param {string} text */
const styled = (style, text) => (COLOR ? styleText(style, text, { validateStream: false }) : text)

/**
 * Prints explanations, wrapped to the terminal's width and indented after a numeral.
 * @param {string} text
 */
function say(text) {
  const width = Math.min(process.stdout.columns || 100, 100)
  const lines = ['']
  for (const word of text.split(' ')) {
    const line = lines.at(-1) ?? ''
    if (line === '') lines[lines.length - 1] = word
    else if (line.length + 1 + word.length <= width) lines[lines.length - 1] = `${line} ${word}`
    else lines.push(`${/^\d/.test(text) ? '   ' : ''}${word}`)
  }
  console.log(`\n${lines.map((line) => styled('cyan', line)).join('\n')}`)
}

/** @param {string} arg */
const quoted = (arg) => (/^[\w:./=-]+$/.test(arg) ? arg : `'${arg}'`)

/** @returns {number} */
function signersAsked() {
  const at = process.argv.indexOf('-n')
  const n = at < 0 ? SIGNERS : Number(process.argv[at + 1])
  if (!Number.isInteger(n) || n < 4 || n > 1000) throw new Error('-n must be a whole number of signers from 4 to 1000')
  return n
}

/** A temporary state folder, and the commands that run in it. */
class Stage {
  folder = mkdtempSync(join(tmpdir(), 'musig-demo-'))
  env = { ...process.env, MUSIG_HOME: join(this.folder, 'home'), MUSIG_CLUSTER: 'demo' }
  /** @type {import('node:child_process').ChildProcess | undefined} */
  #running
  #ended = false

  /**
   * Prints a command and runs it with its output on this terminal. `codes` lists the accepted exit
   * codes; `shown` is printed instead of long arguments.
   * @param {string[]} args
   * @param {{ codes?: number[], shown?: string }} [options]
   */
  async musig(args, { codes = [0], shown = args.map(quoted).join(' ') } = {}) {
    console.log(`\n${styled('bold', `$ musig ${shown}`)}`)
    await this.#run(args, 'inherit', codes)
  }

  /** Runs a command for its JSON document. @param {string[]} args @returns {Promise<any>} */
  async document(args) {
    return JSON.parse(await this.#run([...args, '--json'], 'pipe', [0]))
  }

  /**
   * @param {string[]} args @param {'inherit' | 'pipe'} stdout @param {number[]} codes @returns
   * {Promise<string>}
   */
  #run(args, stdout, codes) {
    return new Promise((resolve, reject) => {
      if (this.#ended) return
      const child = spawn(process.execPath, [musigBin, ...args], {
        cwd: this.folder,
        env: this.env,
        stdio: ['ignore', stdout, 'inherit'],
      })
      this.#running = child
      let text = ''
      child.stdout?.setEncoding('utf8').on('data', (part) => {
        text += part
      })
      child.once('error', reject)
      child.once('close', (code, signal) => {
        this.#running = undefined
        // After an interruption the promise is left pending, because the demo is exiting.
        if (this.#ended) return
        if (code !== null && codes.includes(code)) resolve(text)
        else reject(new Error(`musig ${args.slice(0, 2).join(' ')} ended with ${signal ?? `exit code ${code}`}`))
      })
    })
  }

  /** Stops the running command and removes the cluster and its folder. Safe to call twice. */
  async takeDown() {
    this.#ended = true
    const running = this.#running
    if (running && running.exitCode === null) {
      // The command stops the processes that it started.
      running.kill('SIGINT')
      const patience = setTimeout(() => running.kill('SIGKILL'), 15_000)
      await new Promise((resolve) => running.once('close', resolve))
      clearTimeout(patience)
    }
    // Runs in its own process group, so that a second Ctrl-C does not interrupt the removal.
    const removal = spawn(process.execPath, [musigBin, 'cluster', 'rm'], {
      cwd: root,
      env: this.env,
      stdio: 'ignore',
      detached: true,
    })
    await new Promise((resolve) => removal.once('close', resolve).once('error', resolve))
    rmSync(this.folder, { recursive: true, force: true })
  }
}

/** @param {Stage} stage @param {string} name @param {object[]} lines */
function writeLines(stage, name, lines) {
  writeFileSync(join(stage.folder, name), lines.map((line) => `${JSON.stringify(line)}\n`).join(''))
  return name
}

/** Returns the latest transactions, newest first. @param {Stage} stage @param {number} count @returns {Promise<any[]>} */
async function latest(stage, count) {
  return (await stage.document(['tx', 'list', '--limit', String(count)])).transactions
}

/** @param {{ txId: string }} transaction */
const shortId = ({ txId }) => txId.slice(0, 8)

/** @param {Stage} stage @param {number} n */
async function play(stage, n) {
  const begun = Date.now()
  say(
    `1. ${n} signers, each with its own key and store. There is no leader. Signer ${LIAR} is Byzantine: it tells different signers different things about the order. The others have not been told.`,
  )
  await stage.musig(['cluster', 'up', '-n', String(n), '--byzantine', `${LIAR}:equivocate`])

  say(
    '2. Six accounts are opened at once, through six signers. The transactions share no key, so they do not conflict: after one trip down the tree and one back up, the votes alone decide (the fast path).',
  )
  await stage.musig(['tx', 'submit', '--batch', writeLines(stage, 'accounts.jsonl', OPENINGS), ...THROUGH_ALL])

  say(
    '3. Alice pays Bob, and at the same time Carol pays Charlie. These payments share no account, so the signers can order them concurrently. Then Bob pays Carol 105, which he only has thanks to Alice. That payment shares an account with each of the others, and must follow both.',
  )
  await stage.musig(['tx', 'submit', '--batch', writeLines(stage, 'payments.jsonl', PAYMENTS), ...THROUGH_ALL])
  await stage.musig(['tx', 'transfer', 'bob', 'carol', '105', '--timeout', '30000'])
  await stage.musig(['inspect', 'timeline', ...(await latest(stage, 3)).map(shortId)])

  say(
    '4. Now a race. Dave has 100, and sends 80 to Erin through one signer and 80 to Alice through another one, at the same moment. If the signers receive the two in different orders, a third phase decides (the slow path). Only the unsuccessful transfer is listed.',
  )
  await stage.musig(['tx', 'submit', '--batch', writeLines(stage, 'race.jsonl', DOUBLE_SPEND), ...THROUGH_ALL], {
    codes: [1],
  })
  const race = await latest(stage, 2)
  await stage.musig(['inspect', 'timeline', ...race.map(shortId)])
  say(
    'The transfer that was ordered second failed, the same one at every signer. No money was created or lost, as the balances at signer 2 show:',
  )
  await stage.musig(['query', 'accounts', '--from', '2'])

  const id = shortId(race.find((tx) => tx.path === 'slow') ?? race[0])
  say(
    `5. How did ${id}, one of Dave’s transfers, travel? Every batch has its own tree of signers, derived from its id, so no signer is a permanent root.`,
  )
  await stage.musig(['inspect', 'tree', id])
  say(
    '6. Why this order? Each signer votes for the order in which it received the transactions. A transaction that most signers received earlier (the lower line) goes first. The score is the share of all signers that agree on a batch’s order; above 75 %, phase 3 is skipped.',
  )
  await stage.musig(['inspect', 'order', id])
  say(
    `7. Who signed? ${n} signers, one signature of 96 bytes, and as many pairings as there are different messages, plus one.`,
  )
  await stage.musig(['inspect', 'sig', id])

  say(
    `8. Signer ${LIAR} cannot stop the cluster, and its lies convict it. The others compare what it has signed. It lies only when transactions race, so some more make sure that they hold two statements which contradict each other.`,
  )
  await stage.musig(['cluster', 'provoke', '--until-proof'])
  await stage.musig(['inspect', 'faults', '--export', 'proofs'], { codes: [1] })

  say(
    '9. The cluster is stopped. The evidence still convicts the signer, and nobody has to be trusted: it is verified offline, with only the manifest.',
  )
  copyFileSync(join(stage.env.MUSIG_HOME, 'clusters', 'demo', 'manifest.json'), join(stage.folder, 'manifest.json'))
  await stage.musig(['cluster', 'down'])
  const [proof] = readdirSync(join(stage.folder, 'proofs'))
  await stage.musig(['verify', 'evidence', `proofs/${proof}`, '--manifest', 'manifest.json'])

  const seconds = Math.round((Date.now() - begun) / 1000)
  say(`Done in ${seconds} s; nothing is left running. Try it yourself:`)
  console.log(`
  npx musig cluster up -n 7
  npx musig tx open alice 100 && npx musig tx open bob && npx musig tx transfer alice bob 10
  npx musig tx list
  npx musig inspect order ID --svg order.svg
  npx musig cluster down

musig --help lists all commands; spec/protocol.md tells how it works and docs/guarantees.md what it promises.`)
}

await main(async () => {
  const n = signersAsked()
  ready()
  const stage = new Stage()
  let stopped = false
  const stop = () => {
    if (stopped) return
    stopped = true
    console.error('\nInterrupted: stopping the cluster…')
    stage.takeDown().finally(() => process.exit(130))
  }
  process.on('SIGINT', stop).on('SIGTERM', stop).on('SIGHUP', stop)
  try {
    await play(stage, n)
  } finally {
    if (!stopped) await stage.takeDown()
  }
})
