// runs in CI
/** An audit lists what it has verified, and leaves no file if it does not pass. */
import assert from 'node:assert/strict'
import fs, { mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { test } from 'uvu'
import { present } from '../../../src/lib/base/errors.js'
import { baseFileName } from '../../../src/lib/node/replica/history/base-file.js'
import { epochFileName } from '../../../src/lib/node/replica/history/epoch-file.js'
import type { SinkRecord } from '../../../src/lib/node/replica/sinks/sink-interface.js'
import { makeTemporaryFolder } from '../../../src/lib/system/temporary-folder.js'
import type { HistoryOptions } from '../../../src/lib/tools/audit/history-verdict.js'
import { PendingFile } from '../../../src/lib/tools/audit/pending-file.js'
import { scenario } from '../../simulation/replicas/scenario.js'
import { verifyFiles, WrittenHistories } from '../../simulation/replicas/written-histories.js'

const LAST = 3
const root = makeTemporaryFolder('musig-test-')
/** A whole second in the pause before each epoch's transactions, from epoch 1 on. */
const pausesMs: number[] = []
let written: WrittenHistories
let folder: string
let all: SinkRecord[]

test.before(async () => {
  await scenario({ n: 4, tolerance: '1/3', writesHistory: true }, async (s) => {
    written = new WrittenHistories(s.cluster)
    for (let epoch = 1; epoch <= LAST; epoch++) {
      await s.advance(12_000)
      pausesMs[epoch] = 1000 * Math.round(s.cluster.time.newClock().wallMs() / 1000)
      await s.advance(6000)
      await s.commit(0, ['cert:a', 'other'])
      s.submit(2, [])
      await Promise.all([s.commit(1, [`cert:${epoch}`]), s.advance(1000)])
      await s.commit(3, ['other'])
      await s.reconfigure('upgrade')
    }
    await s.advance(2000)
    await written.collect()
  })
  folder = root
  all = (await listed()).records
})
test.before.each(() => {
  folder = mkdtempSync(join(root, 'case-'))
})
test.after(() => rmSync(root, { recursive: true }))

const headOf = (epoch: number): string => present(written.fullHeads.get(epoch), 'a full head')
const listFile = (): string => join(folder, 'list.jsonl')

function audit(options: HistoryOptions = {}, ...missing: string[]) {
  const files = new Map([...(written.folders[0] ?? [])].filter(([name]) => !missing.includes(name)))
  return verifyFiles(written.cluster.genesis, [files], { head: headOf(LAST), listFile: listFile(), ...options })
}

async function listed(options: HistoryOptions = {}, ...missing: string[]) {
  const verdict = await audit(options, ...missing)
  assert.ok(verdict.valid && verdict.list, JSON.stringify(verdict))
  const lines = readFileSync(listFile(), 'utf8').trimEnd().split('\n')
  const [header, ...records] = lines.map((line) => JSON.parse(line))
  rmSync(listFile())
  assert.deepEqual([verdict.list.transactions, readdirSync(folder)], [records.length, []])
  return { ...verdict, ...verdict.list, header, records: records as SinkRecord[] }
}

test('consecutive periods divide the whole list, and each says whether it is covered', async () => {
  const [sinceMs, untilMs] = [Number(pausesMs[2]), Number(pausesMs[3])]
  const before = await listed({ untilMs: sinceMs })
  const middle = await listed({ sinceMs, untilMs })
  const after = await listed({ sinceMs: untilMs, untilMs: untilMs + 3_600_000 })
  assert.deepEqual([...before.records, ...middle.records, ...after.records], all)
  assert.equal(middle.records.length, 5)
  assert.deepEqual([before.isCovered, middle.isCovered, after.isCovered], [true, true, false])
  assert.match(String(middle.caveats), /without keys that the list leaves out because of their time: 2\./)
  const [since, until] = [sinceMs, untilMs].map((timeMs) => new Date(timeMs).toJSON())
  assert.deepEqual(middle.header.audit, { from: null, head: middle.head, since, until, isCovered: true })
})

test('a list from a base has the same lines, and does not cover the time before it', async () => {
  const from = headOf(1)
  const later = await listed({ from, sinceMs: Number(pausesMs[1]) }, epochFileName(0), epochFileName(1))
  assert.deepEqual([later.records, later.isCovered], [all.slice(-10), false])
  const derived = await listed({ from }, baseFileName(1))
  assert.deepEqual([derived.records, derived.header.audit.from], [all.slice(-10), from])
  assert.ok((await listed({ from, sinceMs: Number(pausesMs[3]) })).isCovered)
  // The base has transactions without keys, and no timestamp shows that they were made before this time.
  assert.ok(!(await listed({ from, sinceMs: Number(pausesMs[2]) + 9000 })).isCovered)
  assert.ok(!(await listed({ from, untilMs: Number(pausesMs[1]) })).isCovered)
})

test('a list ends at the head, and says if there was none', async () => {
  assert.deepEqual((await listed({ head: headOf(2) })).records, all.slice(0, -5))
  assert.equal((await listed({ head: undefined })).header.audit.head, null)
})

test('an audit that fails or is interrupted leaves no file, and has none while it runs', async () => {
  const onProgress = (): void => assert.deepEqual(readdirSync(folder), [])
  assert.ok(!(await audit({ head: headOf(LAST).replace(/\w+$/, '0'.repeat(64)), onProgress })).valid)
  assert.ok(!(await audit({}, epochFileName(2))).valid)
  const stop = new AbortController()
  const stopLate: HistoryOptions['onProgress'] = ({ stage, epoch }) =>
    stage === 'execution' && epoch === LAST && stop.abort()
  await assert.rejects(audit({ signal: stop.signal, onProgress: stopLate }), { name: 'AbortError' })
  assert.deepEqual(readdirSync(folder), [])
})

test('a kill cannot leave an export that claims the head, because it has no name before the end', async () => {
  const seen = new Set<string>()
  const onProgress = (): void => {
    for (const name of readdirSync(folder)) seen.add(name)
  }
  const exportFile = join(folder, 'state.jsonl')
  assert.ok((await audit({ listFile: undefined, exportFile, exportEpoch: 1, onProgress })).valid)
  assert.deepEqual([[...seen], readdirSync(folder)], [[], ['state.jsonl']])
})

test('a draft has no header until it is complete, and an interruption removes it', async () => {
  const file = new PendingFile(listFile())
  file.append('line\n')
  const drafts: string[] = []
  const signal = AbortSignal.abort()
  signal.throwIfAborted = () => {
    drafts.push(...readdirSync(folder).map((name) => readFileSync(join(folder, name), 'utf8')))
    throw signal.reason
  }
  await assert.rejects(file.publish('header\n', [], signal), { name: 'AbortError' })
  file.close()
  assert.deepEqual([drafts, readdirSync(folder)], [['\0'.repeat(7)], []])
})

test('a full disk ends the audit at once, and leaves no file', async () => {
  const write = fs.writeFileSync
  let reached = 0
  fs.writeFileSync = (file, data, options) => {
    if (!String(data).includes('"indexInBatch"')) return write(file, data, options)
    throw Object.assign(new Error('ENOSPC: no space left on device, write'), { code: 'ENOSPC' })
  }
  syncBuiltinESMExports()
  try {
    const onProgress: HistoryOptions['onProgress'] = ({ stage, epoch }) => {
      if (stage === 'execution') reached = epoch
    }
    await assert.rejects(audit({ onProgress }), /cannot write .*list.jsonl: .*room for twice the size/)
  } finally {
    fs.writeFileSync = write
    syncBuiltinESMExports()
  }
  assert.ok(reached < LAST)
  assert.deepEqual(readdirSync(folder), [])
})

test('no file is replaced, even one that appears during the audit', async () => {
  const onProgress = (): void => writeFileSync(listFile(), 'mine')
  await assert.rejects(audit({ onProgress }), { code: 'ALREADY_EXISTS' })
  await assert.rejects(audit({ onProgress: () => assert.fail('the audit has begun') }), { code: 'ALREADY_EXISTS' })
  assert.deepEqual([readFileSync(listFile(), 'utf8'), readdirSync(folder)], ['mine', ['list.jsonl']])
  symlinkSync('nowhere', join(folder, 'link'))
  await assert.rejects(audit({ listFile: join(folder, 'link') }), { code: 'ALREADY_EXISTS' })
})

test('unusable arguments are refused, and so is a work folder that has passed a part of the list', async () => {
  await assert.rejects(audit({ sinceMs: 2000, untilMs: 2000 }), /is empty/)
  await assert.rejects(audit({ untilMs: Number.NaN }), /untilMs is NaN/)
  await assert.rejects(audit({ sinceMs: 0, listFile: undefined }), /only a list/)
  await assert.rejects(audit({ listFile: '-' }), /needs a file name/)
  await assert.rejects(audit({ exportFile: listFile() }), /two files/)
  const workFolder = join(folder, 'work')
  assert.ok((await audit({ workFolder, head: headOf(1), listFile: undefined })).valid)
  await assert.rejects(audit({ workFolder }), /holds an earlier run/)
})

test('a prefix has the versions of all its keys, and of no other', async () => {
  const versionsOf = async (key: string, from?: string): Promise<string[]> =>
    (await listed({ key, from })).versions?.map(({ key, cause }) => `${key} ${cause}`) ?? []
  assert.deepEqual(await versionsOf('cert:*', headOf(2)), [
    ...['cert:1 base', 'cert:2 base', 'cert:a base', 'cert:a transaction', 'cert:3 transaction'],
    ...['cert:1 migration', 'cert:2 migration', 'cert:3 migration', 'cert:a migration'],
  ])
  assert.deepEqual(await versionsOf('cert:*,cert:2'), [
    ...(await versionsOf('cert:a')).slice(0, -1),
    ...['cert:3 transaction', 'cert:3 migration', 'cert:a migration'],
  ])
  assert.deepEqual(await versionsOf('cert:'), [])
})

test.run()
