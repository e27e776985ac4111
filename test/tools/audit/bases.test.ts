// runs in CI
/** An audit from a base gives the answers of an audit from genesis, or refuses the base. */
import assert from 'node:assert/strict'
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { test } from 'uvu'
import { concat, fromHex } from '../../../src/lib/base/bytes.js'
import { toCbor } from '../../../src/lib/base/codec.js'
import { present } from '../../../src/lib/base/errors.js'
import {
  type BaseDescription,
  baseFileName,
  decodeDescription,
  descriptionCodec,
  encodeDescription,
} from '../../../src/lib/node/replica/history/base-file.js'
import { encodeEpochFile, epochFileName } from '../../../src/lib/node/replica/history/epoch-file.js'
import {
  decodeEntry,
  encodeEntry,
  type HistoryEntry,
} from '../../../src/lib/protocol/core/journal/execution-history-entries.js'
import { FrameReader, framed } from '../../../src/lib/protocol/state-sync/frames.js'
import { HistoryDigest } from '../../../src/lib/protocol/state-sync/history-digest.js'
import { makeTemporaryFolder } from '../../../src/lib/system/temporary-folder.js'
import type { HistoryOptions, KeyVersion } from '../../../src/lib/tools/audit/history-verdict.js'
import { freshSeed } from '../../fresh-seed.js'
import { isLongRun } from '../../long-run.js'
import { Dice } from '../../simulation/dice.js'
import { scenario } from '../../simulation/replicas/scenario.js'
import { type Files, verifyFiles, WrittenHistories } from '../../simulation/replicas/written-histories.js'

const [BASE, LAST] = [2, 4]
const folder = makeTemporaryFolder('musig-test-')
/** The transaction on the key `hot` in each epoch after the first. */
const txIds = ['']
let written: WrittenHistories

test.before(() =>
  scenario({ n: 4, tolerance: '1/3', writesHistory: true }, async (s) => {
    written = new WrittenHistories(s.cluster)
    for (let epoch = 1; epoch <= LAST; epoch++) {
      txIds.push((await s.commit(0)).txId)
      s.submit(2, [])
      await Promise.all([s.commit(1, [`key ${epoch}`]), s.advance(11_000)])
      await s.reconfigure('upgrade')
    }
    await s.advance(2000)
    await written.collect()
  }),
)
test.after(() => rmSync(folder, { recursive: true }))

const headOf = (epoch: number): string => present(written.fullHeads.get(epoch), 'a full head')
const without = (...names: string[]): Files =>
  new Map([...(written.folders[0] ?? [])].filter(([name]) => !names.includes(name)))
const audit = (files: Files, options: HistoryOptions = {}) =>
  verifyFiles(written.cluster.genesis, [files], { from: headOf(BASE), head: headOf(LAST), ...options })

async function accepted(files: Files, options: HistoryOptions = {}) {
  const verdict = await audit(files, options)
  assert.ok(verdict.valid, JSON.stringify(verdict))
  return verdict
}

interface Base extends BaseDescription {
  entries: Uint8Array[]
  state: Uint8Array
}

/** Changes the base as its keeper could, who also corrects its sizes and its own digest of the entries. */
function forge(change: (base: Base) => Partial<Base>): Files {
  const [files, { clusterId }] = [without(), written.cluster.genesis]
  const content = new Uint8Array(gunzipSync(present(files.get(baseFileName(BASE)), 'the base')))
  const [, frame, body = new Uint8Array()] = new FrameReader().read(content)
  const own = decodeDescription(frame)
  const base = {
    ...own,
    entries: new FrameReader().read(body.slice(0, own.pastBytes)),
    state: body.slice(own.pastBytes),
  }
  const { entries, state, ...rest } = { ...base, ...change(base) }
  const [digest, past] = [new HistoryDigest(clusterId), concat(...entries.map(framed))]
  for (const entry of entries) digest.add(entry)
  const description = { ...rest, pastDigest: digest.digest(), pastBytes: past.length, machineBytes: state.length }
  const frames = [toCbor(descriptionCodec, description), concat(past, state)]
  return files.set(baseFileName(BASE), concat(...encodeEpochFile({ clusterId, epoch: BASE }, frames, 'base')))
}

function editing(change: (entry: HistoryEntry) => HistoryEntry | []): (base: Base) => Partial<Base> {
  return ({ entries }) => ({ entries: entries.map(decodeEntry).flatMap(change).map(encodeEntry) })
}

const FORGERIES: Record<string, (base: Base) => Partial<Base>> = {
  'a later transaction counts as executed': editing((entry) =>
    entry.type === 'keyless' ? { ...entry, txId: String(txIds[LAST]) } : entry,
  ),
  'an executed transaction is forgotten': editing((entry) => (entry.type === 'keyless' ? [] : entry)),
  'an expiry is changed': editing((entry) => (entry.type === 'keyless' ? { ...entry, expiry: 1 } : entry)),
  'the time is changed': editing((entry) => (entry.type === 'renewal' ? { ...entry, timeMs: 1 } : entry)),
  'the count of transactions is changed': editing((entry) =>
    entry.type === 'renewal' ? { ...entry, forgotten: 9 } : entry,
  ),
  'the count of batches is changed': ({ executed }) => ({ executed: executed + 1 }),
  'an entry is repeated': ({ entries }) => ({ entries: [...entries.slice(0, 2), ...entries.slice(1)] }),
  'a reconfiguration is dropped': ({ changes }) => ({ changes: changes.slice(1) }),
  'a reconfiguration is replaced': ({ changes }) => ({
    changes: changes.map((one) => ({ ...one, nonce: fromHex('01') })),
  }),
  'a value is changed': ({ state }) => ({ state: state.with(-2, '9'.charCodeAt(0)) }),
  'the state is empty': () => ({ state: new Uint8Array() }),
  'the state is empty, and has the digest of that': () => ({
    state: new Uint8Array(),
    machineDigest: String(headOf(0).split(':')[2]),
  }),
}

for (const [forgery, change] of Object.entries(FORGERIES))
  test(`the starting head alone refuses a base in which ${forgery}`, async () => {
    const verdict = await audit(forge(change), { head: undefined })
    assert.ok(
      !verdict.valid && !verdict.inconclusive && verdict.file?.endsWith(baseFileName(BASE)),
      JSON.stringify(verdict),
    )
  })

test('no changed bit passes, and no order of the entries changes an answer', async () => {
  const options = { head: undefined, key: 'hot' }
  const truth = await accepted(
    forge(() => ({})),
    options,
  )
  for (let round = 0; round < (isLongRun ? 600 : 24); round++) {
    const dice = new Dice(`${freshSeed()}/${round}`)
    const flip = (bytes: Uint8Array, at = dice.upTo(bytes.length - 1)) =>
      bytes.with(at, (bytes[at] ?? 0) ^ (1 << dice.upTo(7)))
    const files = forge(({ entries, state }) => {
      const entry = dice.pick(entries)
      if (round % 3 === 0)
        return { entries: entries.filter((one) => one !== entry).toSpliced(dice.upTo(entries.length), 0, entry) }
      return round % 3 === 1
        ? { state: flip(state) }
        : { entries: entries.map((one) => (one === entry ? flip(one) : one)) }
    })
    const verdict = await audit(files, options)
    if (verdict.valid) assert.deepEqual([round % 3, verdict], [0, truth], `round ${round}`)
  }
})

test('with one file lost, the periods before and after it give the answers of the whole history', async () => {
  const [questions, files] = [{ key: 'hot', txId: txIds[LAST] }, without(epochFileName(BASE))]
  const whole = await accepted(without(), { ...questions, from: undefined, exportFile: join(folder, 'whole') })
  const before = await accepted(files, { from: undefined, head: headOf(BASE - 1) })
  const after = await accepted(files, { ...questions, exportFile: join(folder, 'after') })
  const { value } = whole.versions?.findLast(({ epoch }) => epoch <= BASE) ?? assert.fail()
  const later = whole.versions?.filter(({ epoch }) => epoch > BASE) ?? []
  assert.deepEqual(after.versions, [{ key: 'hot', cause: 'base', epoch: BASE, value, transaction: null }, ...later])
  assert.deepEqual(
    [after.transaction, after.transactions, after.export?.digest],
    [whole.transaction, whole.transactions, whole.export?.digest],
  )
  assert.match(readFileSync(join(folder, 'after'), 'utf8'), /"key 1"/)
  assert.ok(Number(before.lastTimeMs) < Number(after.firstTimeMs))
  assert.match(String(after.caveats), /does not cover the epochs 0 to 2/)
  assert.ok(Object(await audit(files, { from: undefined })).inconclusive)
})

test('a head without a base is reached from an earlier base, which is not believed', async () => {
  const options = { from: headOf(BASE + 1), key: 'hot' }
  const truth = await accepted(without(), options)
  assert.deepEqual(await accepted(without(baseFileName(BASE + 1), epochFileName(BASE)), options), truth)
  assert.deepEqual(await accepted(without(...[0, 1, 2, 3].map(baseFileName)), options), truth)
  for (const [forgery, change] of Object.entries(FORGERIES)) {
    const files = forge(change)
    files.delete(baseFileName(BASE + 1))
    const verdict = await audit(files, options)
    if (verdict.valid) assert.deepEqual(verdict, truth, forgery)
  }
})

test('periods share a work folder, and a store never serves another starting head', async () => {
  const workFolder = join(folder, 'work')
  await Promise.all(
    [1, 2].map((epoch) => accepted(without(), { workFolder, from: headOf(epoch), head: headOf(epoch + 1) })),
  )
  assert.equal((await accepted(without(epochFileName(3)), { workFolder })).resumedEpochs, 1)
  assert.ok(!(await audit(without(), { workFolder, from: headOf(BASE).replace(/\w+$/, '0'.repeat(64)) })).valid)
})

test('a period whose files are all decompressed is not taken for one that lacks its beginning', async () => {
  const late = [...without(epochFileName(0))].map(([name, bytes]) => [name.slice(0, -3), gunzipSync(bytes)] as const)
  assert.match(Object(await audit(new Map(late))).reason, /decompressed/)
})

test('no base is written with more reconfigurations than a verifier reads', () => {
  forge((base) => {
    const encode = (length: number) => encodeDescription({ ...base, changes: Array(length).fill(base.changes[0]) })
    assert.equal(decodeDescription(encode(4096)).changes.length, 4096)
    assert.throws(() => encode(4097), /do not fit/)
    return {}
  })
})

test('the heads must be full, true and in order', async () => {
  await assert.rejects(audit(without(), { from: written.heads.get(BASE) }), /give the full head/)
  await assert.rejects(audit(without(), { head: headOf(1) }), /swap the heads/)
  assert.ok(!(await audit(without(), { head: headOf(LAST).replace(/\w+$/, '0'.repeat(64)) })).valid)
})

test('versions are handed out one by one, and only for a valid history', async () => {
  const versions: KeyVersion[] = []
  const options = { key: 'hot', onVersion: (version: KeyVersion) => versions.push(version) }
  await audit(without(), { ...options, head: headOf(LAST).replace(/\w+$/, '0'.repeat(64)) })
  assert.equal((await accepted(without(), options)).versions, undefined)
  assert.deepEqual(versions, (await accepted(without(), { key: 'hot' })).versions)
})

test.run()
