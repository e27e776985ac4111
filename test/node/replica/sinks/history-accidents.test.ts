// runs in CI
// time limit: 300 s
/** Random accidents befall a writer and its folder. Whenever its sink is ready, its files verify. */
import assert from 'node:assert/strict'
import { test } from 'uvu'
import { present } from '../../../../src/lib/base/errors.js'
import { epochInBaseName } from '../../../../src/lib/node/replica/history/base-file.js'
import { freshSeed } from '../../../fresh-seed.js'
import { isLongRun } from '../../../long-run.js'
import { Dice } from '../../../simulation/dice.js'
import { type Scenario, scenario } from '../../../simulation/replicas/scenario.js'
import { File, Folder } from '../../../simulation/replicas/virtual-files.js'
import { type Files, filesOf, verifyFiles, WrittenHistories } from '../../../simulation/replicas/written-histories.js'

const WRITER = 'peer 0'
/** The sink looks at a small folder every two seconds. */
const NOTICE_MS = 5_000

class Accidents {
  readonly log: string[] = []
  /** The files at each moment at which the sink was ready, with the head that they must reach. */
  readonly claims: { files: Files; head: string; after: string }[] = []
  readonly written: WrittenHistories
  readonly #moved: Files = new Map()
  readonly #backups: { store: Folder; history: Folder }[] = []

  constructor(
    private readonly s: Scenario,
    private readonly dice: Dice,
  ) {
    this.written = new WrittenHistories(s.cluster)
  }

  get #host() {
    return this.s.host(WRITER)
  }

  get #folder(): Folder {
    return present(this.#host.historyFolder, 'the folder')
  }

  get #sink() {
    return this.#host.replica?.sinks.status[0]
  }

  readonly #kinds: Record<string, () => unknown> = {
    kill: async () => {
      const losesPower = this.dice.chance(0.5)
      let steps = this.dice.upTo(5)
      const crash = this.s.crashAt(WRITER, (moment) => /history/.test(moment) && steps-- === 0, { losesPower })
      await Promise.all([crash, this.#closeEpochs()])
    },
    'restore the store': () => this.#host.restoreStore(this.dice.pick(this.#backups).store.copy()),
    'remove the store': () => this.s.loseStore(WRITER),
    'restore the folder': () => this.#mount(this.dice.pick(this.#backups).history.copy()),
    'swap the folder': async () => {
      const real = this.#folder.copy()
      this.#mount(new Folder())
      await this.#closeEpochs()
      await this.#observe()
      this.#mount(real)
    },
    'empty the folder': () => {
      this.#moveFilesAway()
      this.#mount(new Folder())
    },
    'move the files away': () => this.#moveFilesAway(),
    'cut a file': () => this.#cut((bytes) => this.dice.upTo(bytes.length - 1)),
    'cut a file between gzip members': () => this.#cut((bytes) => bytes.lastIndexOf(bytes.subarray(0, 8))),
    'empty a file': () => this.#cut(() => 0),
  }

  async play(): Promise<void> {
    await this.#closeEpochs()
    await this.#observe()
    for (const [name, happen] of this.dice.shuffled(Object.entries(this.#kinds))) {
      this.#backups.push({ store: this.#host.store.copy(), history: this.#folder.copy() })
      await this.#closeEpochs()
      await this.s.advance(NOTICE_MS)
      this.log.push(name)
      await happen()
      if (!this.#host.isUp) await this.s.start(WRITER)
      if (this.dice.chance(0.5)) await this.#closeEpochs()
      for (let tries = 0; !(await this.#observe()); tries++) {
        assert.ok(tries < 20, `after ${this.log}, the advice does not help: ${JSON.stringify(this.#sink)}`)
        await this.#followAdvice(this.#sink?.lastError ?? '')
      }
    }
  }

  #closeEpochs(): Promise<void> {
    return this.s.commitUntilPruned(0)
  }

  /** Returns whether the sink is ready and has caught up. */
  async #observe(): Promise<boolean> {
    await this.s.advance(NOTICE_MS)
    const head = this.s.replica(0).heads.latest
    await this.s.expectCaughtUp()
    if (!head || this.#sink?.state !== 'ready' || this.#sink.behind !== 0) return false
    this.claims.push({ files: new Map([...this.#moved, ...filesOf(this.#host)]), head, after: String(this.log) })
    return true
  }

  /** Does only what the error says, so that a problem which the sink has missed remains. */
  async #followAdvice(error: string): Promise<void> {
    const { entries } = this.#folder
    const [marker, damaged] = [/touch .*\/(\.\w+\.marker)/, /(\d+\.\w+\.gz) is damaged/].map(
      (one) => one.exec(error)?.[1],
    )
    const [, first, last = first] = /lacks (?:the )?epochs? (\d+)(?: to (\d+))?/.exec(error) ?? []
    if (marker && !entries.has(marker)) entries.set(marker, new File())
    if (damaged) entries.delete(damaged)
    for (const [name, file] of this.s.host(0).historyFolder?.entries ?? []) {
      const epoch = name.includes('epoch') ? Number.parseInt(name, 10) : -1
      if (epoch >= Number(first) && epoch <= Number(last)) entries.set(name, file.copy())
    }
    this.#folder.sync()
    if (/from a base|next epoch closes/.test(error)) await this.#closeEpochs()
  }

  #mount({ entries }: Folder): void {
    this.#folder.entries.clear()
    for (const [name, file] of entries) this.#folder.entries.set(name, file)
    this.#folder.sync()
  }

  #moveFilesAway(): void {
    for (const [name, bytes] of filesOf(this.#host))
      if (name.endsWith('.gz') && this.#folder.entries.delete(name)) this.#moved.set(name, bytes)
    this.#folder.sync()
  }

  #cut(sizeOf: (bytes: Buffer) => number): void {
    const files = [...filesOf(this.#host)].filter(([name]) => name.endsWith('.gz'))
    const [name, bytes] = this.dice.pick(this.dice.chance(0.5) ? files : files.slice(-2))
    const file = this.#folder.entries.get(name) as File
    file.resize(sizeOf(Buffer.from(bytes)))
    file.sync()
  }
}

for (let round = 0; round < (isLongRun ? 8 : 1); round++)
  test(`a sink that is ready has files that verify (round ${round})`, async () => {
    let accidents: Accidents | undefined
    await scenario({ n: 1, peers: 1, retentionSeconds: 2, writesHistory: true }, (s) => {
      accidents = new Accidents(s, new Dice(`${freshSeed()}/${round}`))
      return accidents.play()
    })
    const { claims, written } = present(accidents, 'the run')
    for (const { files, head, after } of claims) {
      const bases = [...files.keys()].flatMap((name) => epochInBaseName(name) ?? [])
      const latest = Math.max(...bases.filter((epoch) => epoch <= Number.parseInt(head, 10)))
      for (const from of new Set([undefined, written.fullHeads.get(latest)])) {
        const verdict = await verifyFiles(written.cluster.genesis, [files], { from, head })
        assert.ok(verdict.valid, `after ${after}: ${JSON.stringify(verdict)}`)
      }
    }
  })

test.run()
