// time limit: 600 s
/**
 * Follows docs/tutorial.md with its listings and commands as they are printed, in Chromium and with
 * PostgreSQL. Only the project's packages are links to those of this clone, instead of installed.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { appendFileSync } from 'node:fs'
import type { Browser, Page } from 'playwright-core'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../src/lib/base/errors.js'
import { cardOn, ONLY_LOOPBACK, signInAt } from '../app/booking-browser.js'
import { BookingProject } from '../app/booking-project.js'
import { endProcess } from '../app/booking-service.js'
import { freePorts } from '../free-ports.js'
import { noServer, PostgresServer } from '../node/replica/sinks/postgres-server.js'
import { chromiumPath, withChromium } from '../package/chromium.js'
import { skipped } from '../skip.js'
import { until } from '../until.js'
import { blocksOf, pageText, runShell } from './shell-examples.js'

const PATIENCE_MS = 120_000
const MUSIG = 'musig() { node node_modules/musig-paxos/bin/run.js "$@"; }\n'
const LISTING = /^(?:\/\/|--) (\S+?)(?:, above “(.*)”)?\n/

const tutorial = pageText('tutorial.md')
const blocks = [...tutorial.matchAll(/^```(ts|tsx|sql|diff|sh)\n(.*?)^```$/gms)].map(([, language, code = '']) => ({
  language,
  code,
}))

/** Takes the tutorial's blocks in their order, so that the test cannot leave one out. */
class Reader {
  /** What the second terminal has exported. */
  exports = ''
  #dev: ChildProcess | undefined
  #devOutput = ''

  constructor(readonly project: BookingProject) {}

  /** Makes the changes of the next `count` listings. */
  edit(count: number): void {
    for (const { language, code } of blocks.splice(0, count))
      if (language === 'diff') this.#applyDiff(code)
      else this.#addListing(code)
  }

  nextCommands(): string {
    const { language, code } = present(blocks.shift(), 'a further block')
    assert.is(language, 'sh', code)
    return code
  }

  run(commands = this.nextCommands()): string {
    const { folder, env } = this.project
    return runShell(MUSIG + this.exports + commands, folder, { PATH: env.PATH })
  }

  /** Repeats the next command until it prints the table that the tutorial shows with this row. */
  async expectReport(row: RegExp): Promise<void> {
    const commands = this.nextCommands()
    const shown = blocksOf(tutorial, 'text').find((text) => row.test(text))
    let output = ''
    const isShown = () => {
      output = this.run(commands).replace(/ +$/gm, '')
      return output.includes(present(shown, 'the report'))
    }
    await until(() => `the tutorial shows ${output}`, isShown, PATIENCE_MS, 500)
  }

  startDev(port: number): void {
    const { folder, env } = this.project
    this.#dev = spawn(process.execPath, ['dev/dev.js'], { cwd: folder, env: { ...env, PORT: `${port}` } })
    for (const stream of [this.#dev.stdout, this.#dev.stderr]) stream?.on('data', (text) => (this.#devOutput += text))
  }

  /** Waits until the first terminal prints this text, after the one that was last waited for. */
  async devPrints(text: string): Promise<void> {
    const isPrinted = () => this.#devOutput.includes(text)
    await until(() => `“${text}” is in: ${this.#devOutput}`, isPrinted, PATIENCE_MS)
    this.#devOutput = this.#devOutput.slice(this.#devOutput.indexOf(text) + text.length)
  }

  async stopDev(): Promise<void> {
    if (this.#dev) await endProcess(this.#dev)
  }

  #addListing(code: string): void {
    const [heading, path = '', place] = present(LISTING.exec(code) ?? undefined, `the file of ${code}`)
    const text = code.slice(heading.length)
    if (place === undefined) appendFileSync(this.project.at(path), text)
    else this.project.edit(path, place, `${text}${place}`)
  }

  #applyDiff(code: string): void {
    for (const hunk of code.split(/^@@ /m).slice(1)) {
      const [path = '', ...lines] = hunk.trimEnd().split('\n')
      const without = (sign: string) => lines.flatMap((line) => (line.startsWith(sign) ? [] : line.slice(1))).join('\n')
      this.project.edit(path, without('+'), without('-'))
    }
  }
}

async function signIn(browser: Browser, origin: string, name: string): Promise<Page> {
  await until(`${origin} responds`, async () => (await fetch(origin)).ok, PATIENCE_MS, 200)
  const page = await (await browser.newContext()).newPage()
  page.setDefaultTimeout(PATIENCE_MS)
  await signInAt(page, origin, name)
  return page
}

async function addOperations(reader: Reader, port: number): Promise<void> {
  assert.is(reader.nextCommands(), 'musig machine new bookings --template app\ncd bookings\nnpm install\nnpm run dev\n')
  reader.startDev(port)
  await reader.devPrints(`The shop north is at http://localhost:${port}`)
  reader.exports += reader.nextCommands()
  reader.edit(3)
  await reader.devPrints('Since epoch')
  assert.match(reader.run(), 'in:public:review:drill:')
  reader.edit(1)
  assert.match(reader.run(), /^. pass 10\n. fail 0/m)
}

async function extendPage(reader: Reader, browser: Browser, port: number): Promise<void> {
  const north = `http://localhost:${port}`
  const south = `http://localhost:${port + 1}`
  const [ann, bob] = await Promise.all([signIn(browser, north, 'ann'), signIn(browser, south, 'bob')])
  assert.match(reader.run(), /account:north:.*account:south:/s)
  reader.edit(2)
  await ann.getByLabel('Stars').fill('4')
  await ann.getByLabel('Comment').fill('Does the job')
  await ann.getByRole('button', { name: 'Send review' }).click()
  await ann.getByText('Thank you.').waitFor()
  assert.is(await cardOn(bob, 'Reviews').locator('li').textContent(), '★★★★ Does the job')
  await ann.getByRole('button', { name: 'Send review' }).click()
  await ann.getByText('Refused: you have already reviewed this item.').waitFor()
}

async function reportAndImport(reader: Reader, database: PostgresServer): Promise<void> {
  reader.exports += `export DATABASE=${database.url()}\n`
  reader.run()
  reader.edit(1)
  await reader.expectReport(/drill \| +1 /)
  reader.run()
  assert.match(reader.project.read('rest.jsonl'), 'wobbly')
  assert.not.match(reader.project.read('rest.jsonl'), 'battery')
  await reader.expectReport(/drill \| +3 /)
}

async function migrate(reader: Reader): Promise<void> {
  reader.edit(1)
  await reader.devPrints('raise it')
  reader.edit(2)
  await reader.devPrints('Since epoch')
  const unanswered = reader.run()
  assert.match(unanswered, 'The battery was empty')
  assert.not.match(unanswered, 'Does the job')
  const afterReply = reader.run()
  assert.not.match(afterReply, 'The battery was empty')
  assert.match(afterReply, /^. pass 10\n. fail 0/m)
}

const noDatabase = noServer()
if (chromiumPath === undefined) skipped(1, 'no chromium on this machine', 'chromium')
else if (noDatabase) skipped(1, noDatabase, 'postgres')
else
  test('the tutorial grows the template into an application with reviews', async () => {
    const ports = await freePorts(20)
    const isFirstOfThree = (port: number) => ports.includes(port + 1) && ports.includes(port + 2)
    const port = present(ports.find(isFirstOfThree), 'three consecutive ports')
    const database = await PostgresServer.start()
    const reader = new Reader(await BookingProject.create())
    try {
      await addOperations(reader, port)
      await withChromium((context) => extendPage(reader, present(context.browser(), 'the browser'), port), {
        offline: false,
        flags: [ONLY_LOOPBACK],
      })
      await reportAndImport(reader, database)
      await migrate(reader)
      assert.equal(blocks, [])
    } finally {
      await reader.stopDev()
      await database.remove()
      reader.project.remove()
    }
  })

test.run()
