/** Runs the journal of imports against a cluster in memory, which counts how often each row takes effect. */
import { randomBytes } from 'node:crypto'
import { chmodSync, cpSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fromUtf8, toHex } from '../../../src/lib/base/bytes.js'
import { MusigError } from '../../../src/lib/base/errors.js'
import type { TransactionLine } from '../../../src/lib/protocol/machines/transaction-file-parser.js'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'
import type { ImportJournal } from '../../../src/lib/tools/cluster/import/import-journal.js'
import { ImportProgress } from '../../../src/lib/tools/cluster/import/import-progress.js'
import type { RepeatFlag } from '../../../src/lib/tools/cluster/import/import-record.js'
import { ImportSource } from '../../../src/lib/tools/cluster/import/import-source.js'
import { InputCheck } from '../../../src/lib/tools/cluster/import/input-check.js'
import { openInputFile } from '../../../src/lib/tools/cluster/import/input-file.js'
import { openJournal } from '../../../src/lib/tools/cluster/import/open-journal.js'
import { RetryFile } from '../../../src/lib/tools/cluster/import/retry-file.js'
import type { Outcome } from '../../../src/lib/tools/cluster/import/retrying-submitter.js'
import type { Step } from '../../../src/lib/tools/cluster/import/run-planner.js'
import type { Senders } from '../../../src/lib/tools/cluster/import/sender-keys.js'
import type { Fate, Tracer } from '../../../src/lib/tools/cluster/import/uncertain-rows.js'

const MACHINE = 'sha256:ab/5/keyed'
export const RUN_LENGTH = 16

export const FORMATS = {
  table: (rows: readonly string[]) => `to,op\n${rows.map((row) => `${row},pay\n`).join('')}`,
  spreadsheet: (rows: readonly string[]) => `\ufeffop;to\r\n${rows.map((row) => `pay;"${row}"\r\n`).join('')}`,
  lines: (rows: readonly string[]) => rows.map((to) => `${JSON.stringify({ to, op: 'pay' })}\n`).join(''),
  list: (rows: readonly string[]) =>
    JSON.stringify(
      rows.map((to) => ({ payload: { op: 'pay', to } })),
      null,
      2,
    ),
  texts: (rows: readonly string[]) =>
    rows.map((to) => `${JSON.stringify({ deps: [to], payload: `{ "to": "${to}", "op": "pay" }` })}\n`).join(''),
  /** The rows are lines of JSON already. */
  written: (rows: readonly string[]) => rows.join('\n'),
  /** Only its key says what a row does. */
  keys: (rows: readonly string[]) =>
    rows.map((to) => `${JSON.stringify({ deps: [to], payload: { op: 'pay' } })}\n`).join(''),
}

export interface Attempt {
  name?: string
  format?: keyof typeof FORMATS
  flag?: RepeatFlag | undefined
  /** Names the input as the file of `--rest`, which the simulation does not write. */
  isRest?: boolean
  /** Kills the command in this run. The signers have then executed some of its rows, and hold the others or not. */
  kill?: { run: number; executed: number; areOthersHeld?: boolean; isExpired?: boolean } | undefined
  /** Called between the decision to import and the first run. */
  meanwhile?: () => Promise<unknown>
}

export class SimulatedImports {
  readonly home = mkdtempSync(join(tmpdir(), 'musig-import-'))
  folder = this.newCluster('default')
  /** How often each row has taken effect. */
  effects = new Map<string, number>()
  declined = new Set(['bad'])
  senderKey: Uint8Array = new Uint8Array(32)
  dataVersion = 1
  hasReceipts = true
  readonly #receipts = new Map<string, boolean>()
  /** Transactions of killed commands, which the signers execute once the next command has begun to send. */
  #held: Transaction[] = []

  readonly tracer: Tracer = {
    idOf: ({ nonce }) => toHex(nonce),
    fateOf: async ({ nonce, expiry }): Promise<Fate> => {
      const isOk = this.#receipts.get(toHex(nonce))
      if (expiry !== null && !this.hasReceipts) return 'forgotten'
      if (isOk !== undefined) return isOk ? 'applied' : 'failed'
      return expiry === null ? 'unseen' : 'void'
    },
  }

  newCluster(name: string): { path: string; name: string } {
    const path = join(this.home, 'clusters', name)
    mkdirSync(path, { recursive: true, mode: 0o700 })
    return { path, name }
  }

  remove(): void {
    rmSync(this.home, { recursive: true, force: true })
  }

  /** Returns `sent`, `resumed`, `killed`, or the message of the refusal. */
  async run(rows: readonly string[], attempt: Attempt = {}): Promise<string> {
    const { name = 'rows.txt', format = 'table', flag } = attempt
    writeFileSync(join(this.home, name), FORMATS[format](rows))
    const file = await openInputFile(join(this.home, name))
    try {
      const deps = format === 'keys' ? undefined : 'auto'
      const source = await ImportSource.open(file, { deps, table: { fields: [], numbers: [] } })
      const { folder, tracer, dataVersion } = this
      const request = { folder, source, machine: MACHINE, tracer, dataVersion, flag, checkedFirst: 100 }
      const journal = await openJournal({
        ...request,
        senderKey: this.senderKey,
        rest: attempt.isRest ? await RetryFile.open(join(this.home, name), join(this.home, name)) : undefined,
        signal: undefined,
      })
      await attempt.meanwhile?.()
      const items: TransactionLine[] = []
      for await (const group of journal.remaining(source.read(MACHINE))) items.push(...group)
      return await this.#send(journal, items, attempt)
    } catch (error) {
      if (!(error instanceof MusigError)) throw error
      return error.message
    } finally {
      await file.close()
    }
  }

  /**
   * Imports a file as it is, and writes the file of `--rest`. It checks one run ahead, and is interrupted after `count`
   * rows. The signers reject the rows of `doubted` without ruling out their execution.
   */
  async runWithRest(name: string, restName: string, { count = Infinity, doubted = [''] } = {}): Promise<string> {
    const file = await openInputFile(join(this.home, name))
    try {
      const source = await ImportSource.open(file, { deps: 'auto', table: { fields: [], numbers: [] } })
      const rest = await RetryFile.open(join(this.home, restName), join(this.home, name))
      const { folder, tracer, dataVersion, senderKey } = this
      const parts = { source, machine: MACHINE, rest, signal: undefined }
      const request = { ...parts, folder, tracer, dataVersion, senderKey, flag: undefined, checkedFirst: RUN_LENGTH }
      const journal = await openJournal(request)
      const senders = { given: {}, of: () => ({}), isUnknown: () => false } as unknown as Senders
      const progress = new ImportProgress(rest, senders)
      const check = new InputCheck({ ...parts, senders, selection: journal.selection, progress, onChecked() {} })
      await check.begin(RUN_LENGTH)
      const items: TransactionLine[] = []
      for await (const group of journal.remaining(source.read(MACHINE))) items.push(...group)
      for (const item of items.slice(0, count)) {
        const step = stepOf(item, null)
        await check.reach(item.line)
        await journal.saveRun([step])
        await progress.saveSigned(item, step.transaction)
        const result = doubted.includes(JSON.parse(fromUtf8(item.content.payload) ?? '').to)
          ? { status: 'rejected', definite: false }
          : { status: 'executed', receipt: { ok: this.execute(step.transaction), reason: 'declined' } }
        const outcome = { txId: '00'.repeat(32), result } as unknown as Outcome
        journal.noteOutcome(item, outcome, false)
        await progress.saveOutcome(item, outcome)
      }
      await progress.finish(count >= items.length)
      await journal.finish(check.isComplete)
      return 'sent'
    } catch (error) {
      if (!(error instanceof MusigError)) throw error
      return error.message
    } finally {
      await file.close()
    }
  }

  async #send(journal: ImportJournal, items: TransactionLine[], { kill }: Attempt): Promise<string> {
    for (const transaction of this.#held.splice(0)) this.execute(transaction)
    for (let run = 0; items.length > 0; run++) {
      const expiry = run === kill?.run && kill.isExpired ? 1 : null
      const steps = items.splice(0, RUN_LENGTH).map((item) => stepOf(item, expiry))
      await journal.saveRun(steps)
      if (run === kill?.run) {
        const transactions = steps.map(({ transaction }) => transaction)
        for (const transaction of transactions.splice(0, kill.executed)) this.execute(transaction)
        if (kill.areOthersHeld && !kill.isExpired) this.#held = transactions
        return this.#kill(journal)
      }
      for (const { row, transaction } of steps) {
        const result = { status: 'executed', receipt: { ok: this.execute(transaction) } }
        journal.noteOutcome(row.item, { result } as Outcome, false)
      }
    }
    await journal.finish()
    return journal.earlier ? 'resumed' : 'sent'
  }

  /** Leaves the files as they are now, and releases the lock. */
  async #kill(journal: ImportJournal): Promise<string> {
    const [folder, copy] = [join(this.folder.path, 'imports'), join(this.home, 'copy')]
    cpSync(folder, copy, { recursive: true, filter: (path) => !path.endsWith('.lock') })
    await journal.finish()
    rmSync(folder, { recursive: true })
    renameSync(copy, folder)
    for (const name of ['', 'open', 'recent', 'rows']) chmodSync(join(folder, name), 0o700)
    return 'killed'
  }

  execute({ nonce, deps, payload }: Transaction): boolean {
    const known = this.#receipts.get(toHex(nonce))
    if (known !== undefined) return known
    const { to = deps[0] } = JSON.parse(fromUtf8(payload) ?? '')
    const isOk = !this.declined.has(to)
    if (isOk) this.effects.set(to, (this.effects.get(to) ?? 0) + 1)
    this.#receipts.set(toHex(nonce), isOk)
    return isOk
  }
}

function stepOf(item: TransactionLine, expiry: number | null): Step & { transaction: Transaction } {
  const fresh = { client: null, nonce: Uint8Array.from(randomBytes(16)), expiry, signature: null }
  return { row: { item, turn: 0, attempts: 0 }, transaction: { ...fresh, ...item.content } }
}

export function countsOf(rows: readonly string[]): Map<string, number> {
  const counts = new Map<string, number>()
  for (const row of rows) counts.set(row, (counts.get(row) ?? 0) + 1)
  return counts
}
