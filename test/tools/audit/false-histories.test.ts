// runs in CI
// time limit: 300 s
/** The verifier refuses changed histories, or arrives at the true head. */
import assert from 'node:assert/strict'
import { readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync, gzipSync } from 'node:zlib'
import { test } from 'uvu'
import { utf8 } from '../../../src/lib/base/bytes.js'
import { toCbor } from '../../../src/lib/base/codec.js'
import { installMachineFile } from '../../../src/lib/node/execution/machine-files.js'
import { epochFileName } from '../../../src/lib/node/replica/history/epoch-file.js'
import type { Message, MessageOf } from '../../../src/lib/protocol/model/message.js'
import { type Transaction, transactionCodec } from '../../../src/lib/protocol/model/transaction.js'
import { makeTemporaryFolder } from '../../../src/lib/system/temporary-folder.js'
import { MEMORY_SHARE } from '../../../src/lib/tools/audit/epoch-check.js'
import type { HistoryOptions, ValidHistory } from '../../../src/lib/tools/audit/history-verdict.js'
import { freshSeed } from '../../fresh-seed.js'
import { isLongRun } from '../../long-run.js'
import { Dice } from '../../simulation/dice.js'
import { type Files, verifyFiles } from '../../simulation/replicas/written-histories.js'
import { EPOCH, LAST_EPOCH, SampleHistory } from './sample-history.js'

const folder = makeTemporaryFolder('musig-test-')
let h: SampleHistory
test.before(async () => {
  h = await SampleHistory.record()
  assert.equal(h.messages.length, 6)
})
test.after(() => rmSync(folder, { recursive: true }))

async function accepted(folders: Files[], options: HistoryOptions = {}): Promise<ValidHistory> {
  const verdict = await verifyFiles(h.genesis, folders, options)
  assert.ok(verdict.valid, JSON.stringify(verdict))
  return verdict
}

async function refused(files: Files, reason: RegExp, options: HistoryOptions = {}) {
  const verdict = await verifyFiles(h.genesis, [files], options)
  assert.ok(!verdict.valid, 'the history was accepted')
  assert.match(verdict.reason, reason)
  return verdict
}

const at = (index: number): Message => h.messages.at(index) as Message
const rewritten = (changes: Partial<Transaction>): Files =>
  h.withMessages(h.close(h.messages.with(3, h.certify(h.forgeBatch(changes), 3))))
const swapped = (): Files =>
  h.withMessages(h.messages.with(2, h.certify(h.batchAt(3), 2)).with(3, h.certify(h.batchAt(2), 3)))

function withReconfiguration(change: (own: Transaction) => Partial<Transaction>): Files {
  const own = h.batchAt(4).transactions[0] as Transaction
  return h.withFrames(h.framesOf(EPOCH).with(0, toCbor(transactionCodec, { ...own, ...change(own) })))
}

function withEditedNonce(): Files {
  const content = gunzipSync(h.bytesOf(EPOCH))
  const offset = content.indexOf(h.batchAt(3).transactions[0]?.nonce ?? '')
  content.writeUInt8(content.readUInt8(offset) ^ 1, offset)
  return h.withBytes(gzipSync(content))
}

function withClosingOf(signers: number): Files {
  const { closing } = at(-1) as MessageOf<'closed'>
  return h.withMessages(
    h.messages.with(-1, {
      type: 'closed',
      closing: { ...closing, signers: closing.signers.map((byte) => byte ^ signers) },
    }),
  )
}

const FAULTY_FILES: Record<string, [() => Files, RegExp]> = {
  'the last batch of a key is dropped': [() => h.withMessages(h.messages.toSpliced(3, 1)), /counts 4 .* yields 3/],
  'the first batch of a key is dropped': [() => h.withMessages(h.messages.slice(1)), /batch is missing/],
  'the fence is dropped': [() => h.withMessages(h.messages.toSpliced(4, 1)), /fence \w+ is missing/],
  'the closing certificate is dropped': [() => h.withMessages(h.messages.slice(0, -1)), /without a closing/],
  'the closing certificate names other signers': [() => withClosingOf(1), /a closing certificate with/],
  'a transaction is edited': [withEditedNonce, /another batch|signature/],
  'a batch is repeated': [() => h.withMessages([at(0), ...h.messages]), /occurs twice/],
  'a batch follows the end': [() => h.withMessages([...h.messages, at(0)]), /goes on after/],
  'a batch is never executed': [() => h.withMessages([h.certify(h.forgeBatch({}), 50), ...h.messages]), /not part of/],
  'a batch is replaced': [() => h.withMessages(h.messages.with(3, h.certify(h.forgeBatch({}), 3))), /other batches/],
  'retired keys forge a client’s signature': [
    () => rewritten({ client: new Uint8Array(32).fill(1), signature: new Uint8Array(64) }),
    /client’s signature is invalid/,
  ],
  'retired keys admit a transaction without an expiry': [
    () => rewritten({ client: null, signature: null, expiry: null }),
    /expiry/,
  ],
  'an approval is changed': [
    () => withReconfiguration(({ payload }) => ({ payload: payload.with(-1, (payload.at(-1) ?? 0) ^ 1) })),
    /reconfiguration is invalid/,
  ],
  'another reconfiguration is announced': [
    () => withReconfiguration(() => ({ nonce: Uint8Array.of(1) })),
    /does not end with/,
  ],
  'the file is that of another epoch': [() => h.withBytes(h.bytesOf(2)), /holds epoch 2/],
  'the file is that of another cluster': [
    () => h.withFrames(h.framesOf(EPOCH), EPOCH, { ...h.genesis, clusterId: '0'.repeat(64) }),
    /belongs to the cluster/,
  ],
  'the file lacks its last byte': [() => h.withBytes(h.bytesOf(EPOCH).subarray(0, -1)), /cut off/],
  'a frame claims four gigabytes': [() => h.withBytes(gzipSync(Buffer.alloc(100, 255))), /a frame has 4294967295/],
  'zeros unpack to ten gigabytes': [
    () => h.withBytes(Buffer.concat([h.bytesOf(EPOCH), ...Array(10_000).fill(gzipSync(Buffer.alloc(2 ** 20)))])),
    /a frame has 0/,
  ],
}

for (const [change, [make, reason]] of Object.entries(FAULTY_FILES))
  test(`refused even without a head: ${change}`, async () => {
    const { epoch, file, inconclusive } = await refused(make(), reason)
    assert.equal(inconclusive, change.endsWith('another cluster'))
    assert.equal(epoch, EPOCH)
    assert.ok(file?.endsWith(epochFileName(EPOCH)))
  })

const OTHER_PASTS: Record<string, () => Files> = {
  'the last files are dropped': () => h.without(2, 3),
  'retired keys swap two batches': swapped,
  'retired keys mark a batch untimely': () =>
    h.withMessages(h.messages.with(3, h.certify(h.batchAt(3), 3, { untimely: true }))),
  'retired keys omit a batch, and add another': () => rewritten({ client: null, signature: null, payload: utf8('1') }),
}

for (const [change, make] of Object.entries(OTHER_PASTS))
  test(`only a head excludes that ${change}`, async () => {
    await refused(make(), /ends before the head|reordered or rewritten/, { head: h.head })
    const { anchored, head, caveats } = await accepted([make()])
    assert.ok(!anchored && head !== h.head)
    assert.match(String(caveats), /not excluded: .*dropped.*reordered/)
  })

test('the files of several nodes fill each other’s gaps, in any order of their batches', async () => {
  const { head } = h
  assert.equal((await refused(h.without(2), /0000000002.epoch.gz is missing/, { head })).epoch, 2)
  const reversed = h.withMessages([...h.messages.slice(0, -1).reverse(), at(-1)])
  reversed.delete(epochFileName(2))
  const { anchored, caveats } = await accepted([reversed, ...h.written.folders.slice(1)], { head })
  assert.deepEqual([anchored, caveats], [true, []])
})

test('too little memory for the waiting batches is no finding against the files', async () => {
  const { waiting } = MEMORY_SHARE
  MEMORY_SHARE.waiting = 0
  const verdict = await refused(h.files, /exceeds the memory/).finally(() => Object.assign(MEMORY_SHARE, { waiting }))
  assert.ok(verdict.inconclusive)
})

test('a head must match the state too, and nothing after it counts', async () => {
  await refused(h.files, /order matches/, { head: h.head.replace(/\w+$/, '0'.repeat(64)) })
  const early = await accepted([h.files], { head: h.written.heads.get(EPOCH), key: 'other' })
  assert.deepEqual([early.epoch, early.versions], [EPOCH, []])
  assert.match(String(early.caveats), /go on to epoch 3/)
})

test('no export is left of a history that fails later', async () => {
  await refused(swapped(), /reordered/, { head: h.head, exportFile: join(folder, 'state.jsonl'), exportEpoch: EPOCH })
  assert.deepEqual(readdirSync(folder), [])
})

test('a run continues inside an epoch or after it, without the earlier files', async () => {
  const options = { workFolder: join(folder, 'work') }
  await refused(h.withMessages(h.messages.slice(0, -1)), /without a closing/, options)
  await refused(h.withMessages(h.messages.slice(1)), /the batch \w+ is missing/, options)
  assert.equal((await accepted([h.without(0, 3)], options)).resumedEpochs, 1)
  for (const resumedEpochs of [3, 4]) {
    const verdict = await accepted([h.without(0, 1, 2)], { ...options, head: h.head })
    assert.equal(verdict.resumedEpochs, resumedEpochs)
    assert.match(String(verdict.caveats), /not read again/)
  }
  await assert.rejects(accepted([h.files], { ...options, key: 'hot' }), /starts at genesis/)
  await assert.rejects(accepted([h.without(3)], options), /has reached epoch 3/)
  await assert.rejects(accepted([h.files], { workFolder: folder }), /cannot be the work folder/)
})

test('a false past that an earlier run took without a head does not pass a later head', async () => {
  const workFolder = join(folder, 'misled')
  await accepted([swapped()], { workFolder })
  await refused(h.files, /reordered.*new work folder/, { workFolder, head: h.head })
})

test('the order in a file chooses the batch of a repeated transaction without keys, and the verdict says so', async () => {
  const batches = [998, 999].map((sequence) => h.forgeBatch({ deps: [], client: null, signature: null }, sequence))
  const options: HistoryOptions = { txId: batches[0]?.txIds[0] }
  for (const order of [batches, batches.toReversed()]) {
    const added = order.map((batch) => h.certify(batch, 0, { base: new Map() }))
    const files = h.withMessages(h.close([...added, ...h.messages]))
    for (const epoch of [2, 3]) files.delete(epochFileName(epoch))
    const { head, transaction, caveats } = await accepted([files], options)
    assert.equal(transaction?.batchId, order[0]?.id)
    if (options.head) assert.match(String(caveats), /transaction has no keys/)
    options.head = head
  }
})

test('code outside the sandbox needs the flag again when a run continues', async () => {
  const workFolder = join(folder, 'unsandboxed')
  const install = (code: string) => {
    writeFileSync(join(folder, 'code.mjs'), code)
    return installMachineFile(join(workFolder, ...readdirSync(workFolder)), join(folder, 'code.mjs'))
  }
  await accepted([h.files], { workFolder })
  await install("import 'musig:sandbox'")
  await accepted([h.files], { workFolder })
  await install("import 'node:fs'")
  await assert.rejects(accepted([h.files], { workFolder }), /--allow-unsandboxed/)
  await accepted([h.files], { workFolder, allowUnsandboxed: true })
})

function changeBytes(dice: Dice, bytes: Uint8Array): Uint8Array {
  const offset = dice.upTo(bytes.length - 1)
  if (dice.chance(0.6)) return bytes.with(offset, (bytes[offset] ?? 0) ^ (1 << dice.upTo(7)))
  const rest = dice.chance(0.5) ? [] : [dice.bytes(dice.upTo(4)), bytes.subarray(offset + dice.upTo(40))]
  return Buffer.concat([bytes.subarray(0, offset), ...rest])
}

function changeFiles(dice: Dice): Files {
  const epoch = dice.upTo(LAST_EPOCH)
  const frames = h.framesOf(epoch)
  const index = dice.upTo(frames.length - 1)
  const predecessors = dice
    .shuffled([0, 1, 2, 3, 4])
    .slice(0, dice.upTo(2))
    .map((i) => h.batchAt(i).id)
    .sort()
  return dice.pick([
    () => h.withBytes(changeBytes(dice, h.bytesOf(epoch)), epoch),
    () => h.withBytes(gzipSync(changeBytes(dice, gunzipSync(h.bytesOf(epoch)))), epoch),
    () =>
      h.withFrames(
        frames.map((frame, i) => (i === index ? changeBytes(dice, frame) : frame)),
        epoch,
      ),
    () => h.withFrames(frames.toSpliced(index, dice.pick([1, 99])), epoch),
    () => h.withFrames(frames.toSpliced(index, dice.upTo(1), dice.pick(h.framesOf(dice.upTo(LAST_EPOCH)))), epoch),
    () => h.withFrames([...frames.slice(0, 1), ...dice.shuffled(frames.slice(1, -1)), ...frames.slice(-1)], epoch),
    () =>
      h.withMessages(h.messages.with(index % 5, h.certify(h.batchAt(index % 5), 1 + dice.upTo(3), { predecessors }))),
  ])()
}

test('randomly changed and cut files give a refusal or the true head', async () => {
  const outcomes = new Set<boolean>()
  for (let round = 0; round < (isLongRun ? 1500 : 80); round++) {
    const verdict = await verifyFiles(h.genesis, [changeFiles(new Dice(`${freshSeed()}/${round}`))], { head: h.head })
    if (verdict.valid) assert.equal(verdict.head, h.head)
    else
      assert.doesNotMatch(
        verdict.reason,
        /invariant|undefined(?! values are not supported)|^$/,
        `round ${round}: ${verdict.reason}`,
      )
    outcomes.add(verdict.valid)
  }
  assert.equal(outcomes.size, 2)
})

test.run()
