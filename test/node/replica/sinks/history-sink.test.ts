// runs in CI
// time limit: 300 s
/** The history sink and the head, on real replicas in virtual time. */
import assert from 'node:assert/strict'
import { test } from 'uvu'
import { encodeEpochFile, epochFileName } from '../../../../src/lib/node/replica/history/epoch-file.js'
import type { SinkStatus } from '../../../../src/lib/protocol/contract/status.js'
import type { Manifest } from '../../../../src/lib/protocol/model/manifest.js'
import { diskOf } from '../../../../src/lib/system/disk.js'
import { type Scenario, scenario } from '../../../simulation/replicas/scenario.js'
import type { Variation } from '../../../simulation/replicas/variation.js'
import { File, Folder } from '../../../simulation/replicas/virtual-files.js'
import { type Files, filesOf, verifyFiles, WrittenHistories } from '../../../simulation/replicas/written-histories.js'

const WRITER = 3
const SETTINGS = { n: 4, tolerance: '1/3', retentionSeconds: 2, writesHistory: true } as const

const sinkOf = (s: Scenario): SinkStatus => s.replica(WRITER).sinks.status[0] as SinkStatus
const entriesOf = (s: Scenario, node = WRITER) => s.host(node).historyFolder?.entries ?? assert.fail('no folder')
const fsOf = (s: Scenario) => diskOf(s.replica(WRITER).options.config.store).fs.promises

/** Plays a script. The writer's files alone must then lead to the signers' head. */
async function verifyAfter(settings: Partial<Variation>, script: (s: Scenario) => Promise<void>): Promise<void> {
  let written: WrittenHistories | undefined
  await scenario({ ...SETTINGS, ...settings }, async (s) => {
    written = new WrittenHistories(s.cluster)
    await script(s)
    await s.expectCaughtUp()
    await s.expect('the sink is ready', () => sinkOf(s).state === 'ready')
    await s.advance(100)
    await written.collect()
  })
  assert.ok(written)
  const head = written.heads.get(Math.max(...written.heads.keys()))
  const files = written.folders[WRITER] as Files
  const verdict = await verifyFiles(written.cluster.genesis, [files], { head })
  assert.ok(verdict.valid && verdict.anchored, JSON.stringify(verdict))
  assert.doesNotMatch(String([...files.keys()]), /tmp|gap/)
}

test('a power loss at any step of a write loses no epoch', () =>
  verifyAfter({ retentionSeconds: 3600, isFair: true }, async (s) => {
    await s.commit(0)
    for (const step of [
      /created history\/\./,
      /renamed history\//,
      /created store\/history-pos/,
      /renamed store\/history-pos/,
    ]) {
      await s.advance(1000)
      await Promise.all([
        s.crashAt(WRITER, (moment) => step.test(moment), { losesPower: true }),
        s.reconfigure('upgrade'),
      ])
      await s.start(WRITER)
      await s.commit(WRITER)
    }
  }))

test('a full or hanging disk holds back pruning, and the writer goes on voting', () =>
  verifyAfter({}, async (s) => {
    await s.advance(1000)
    const fs = fsOf(s)
    const { open, statfs } = fs
    let write = (): Promise<void> => Promise.reject(new Error('ENOSPC: no space left on device, write'))
    fs.open = async (path, flags) =>
      Object.assign(await open(path, flags), String(path).endsWith('.tmp') && { writeFile: () => write() })
    s.kill(2)
    const commitForPeriods = async (): Promise<void> => {
      for (let i = 0; i < 5; i++) await s.commit(0).then(() => s.advance(4000))
    }
    await commitForPeriods()
    assert.match(`${sinkOf(s).state} ${sinkOf(s).lastError}`, /^failing epoch 0 .*no space left/)
    assert.equal(filesOf(s.host(WRITER)).size, 0)
    let endHang: ((error: Error) => void) | undefined
    write = () =>
      new Promise((_, reject) => {
        endHang = reject
      })
    await s.expect('the write hangs', () => endHang)
    await commitForPeriods()
    assert.match(`${sinkOf(s).state} ${sinkOf(s).lastError}`, /^failing .*has not responded/)
    assert.ok(s.replica(0).journal.pruned > 0)
    assert.equal(s.replica(WRITER).journal.pruned, 0)
    Object.assign(fs, { open, statfs: async () => ({ bsize: 4096, blocks: 9000, bfree: 1000, bavail: 1000 }) })
    endHang?.(new Error('EIO'))
    await s.expectLog(WRITER, /left to the store/)
    assert.equal(s.replica(WRITER).sinks.disks[0]?.free, 4096 * 1000, 'a failing sink still measures its disk')
    fs.statfs = statfs
    await s.expect('the writer prunes', () => s.replica(WRITER).journal.pruned > 0)
  }))

test('files that were moved away are not missed, and the head outlasts a restart', () =>
  verifyAfter({}, async (s) => {
    await s.commitUntilPruned(0)
    await s.advance(30_000)
    const head = s.replica(WRITER).heads.latest
    await s.stop(WRITER)
    const moved = [...entriesOf(s)].filter(([name]) => !name.startsWith('.'))
    for (const [name] of moved) entriesOf(s).delete(name)
    await s.start(WRITER)
    await s.advance(3000)
    assert.ok(head)
    assert.deepEqual([s.replica(WRITER).heads.latest, sinkOf(s).state], [head, 'ready'])
    assert.doesNotMatch(String([...entriesOf(s).keys()]), /epoch|gap/)
    await s.commitUntilPruned(0)
    for (const [name, file] of moved) entriesOf(s).set(name, file)
  }))

test('a node that returns from a snapshot reports its gap, goes on, and an archive node fills it', () =>
  verifyAfter({}, async (s) => {
    await s.stop(0)
    s.host(0).isArchive = true
    await s.start(0)
    await s.commitUntilPruned(1)
    await s.stop(WRITER)
    await s.commitUntilPruned(1)
    await s.commitUntilPruned(1)
    await s.stop(0)
    await s.start(WRITER)
    await s.expectLog(WRITER, /has a gap.*lacks the epochs \d+ to/)
    entriesOf(s, 0).clear()
    for (const name of s.files(0)) if (name.startsWith('history-position')) s.host(0).store.entries.delete(name)
    await s.start(0)
    await s.commitUntilPruned(1)
    await s.commitUntilPruned(1)
    assert.equal(sinkOf(s).state, 'failing')
    assert.match(String([...entriesOf(s).keys()]), /epoch\.gz/)
    for (const [name, file] of entriesOf(s, 0))
      if (name.endsWith('.gz') && !entriesOf(s).has(name)) entriesOf(s).set(name, file)
  }))

test('a file of another cluster is neither taken for an epoch nor replaced', () =>
  verifyAfter({}, async (s) => {
    const foreign = new File()
    foreign.write(Buffer.concat([...encodeEpochFile({ clusterId: '0'.repeat(64), epoch: 0 }, [])]), 0)
    entriesOf(s).set(epochFileName(0), foreign)
    await s.commit(0)
    await s.expectLog(WRITER, /not a file of this cluster/)
    assert.equal(entriesOf(s).get(epochFileName(0)), foreign)
    entriesOf(s).delete(epochFileName(0))
  }))

test('with the guard, an epoch has a file and a head only after a batch of the next one', () =>
  verifyAfter({ tolerance: '1/2', n: 5, deltaMs: 100, retentionSeconds: 0 }, async (s) => {
    await s.commit(0)
    await s.reconfigure('upgrade')
    await s.advance(5000)
    assert.deepEqual([filesOf(s.host(WRITER)).size, s.replica(WRITER).heads.latest], [0, null])
    await s.commit(0)
  }))

test('a read-only disk and a disk without rename are named, and space is counted in fragments', () =>
  verifyAfter({}, async (s) => {
    await s.advance(1000)
    const fs = fsOf(s)
    const { rename } = fs
    await s.commit(0)
    for (const [code, advice] of Object.entries({ EROFS: /ReadWritePaths/, ENOSYS: /S3 mounts/ })) {
      const error = Object.assign(new Error(code), { code, syscall: 'rename' })
      fs.rename = (from, to) => (String(from).endsWith('.tmp') ? Promise.reject(error) : rename(from, to))
      await s.expectLog(WRITER, advice)
    }
    const statfs = async () => ({ bsize: 2 ** 20, frsize: 1000, blocks: 3e6, bfree: 1e6, bavail: 1e6 })
    Object.assign(fs, { rename, statfs })
    await s.expect('the space is measured', () => s.replica(WRITER).sinks.disks[0]?.used === 2e9)
  }))

test('the files of a discarded past are not taken for the real ones, even if they were moved away', async () => {
  const settings = { retentionSeconds: 3600 }
  let discarded = new Folder()
  await verifyAfter(settings, async (s) => {
    await s.commit(1, ['mistake'])
    await s.reconfigure('upgrade')
    await s.advance(1000)
    discarded = new Folder(entriesOf(s)).copy()
  })
  for (const areMoved of [false, true])
    await verifyAfter(settings, async (s) => {
      await s.advance(3000)
      const kept = [...discarded.entries].filter(([name]) => !areMoved || name.startsWith('.'))
      for (const [name, file] of kept) entriesOf(s).set(name, file)
      await s.expectLog(WRITER, /ahead of this node/)
      await s.commit(0)
      await s.reconfigure('upgrade')
      await s.expectLog(WRITER, areMoved ? /another past were moved away/ : /has other batches/)
      await s.advance(5000)
      assert.deepEqual([sinkOf(s).state, s.replica(WRITER).sinks.waitingFor(99)], ['failing', ['history']])
      for (const [name, file] of kept)
        if (areMoved) entriesOf(s).set(name, new File())
        else if (name.endsWith('.gz')) assert.ok(entriesOf(s).get(name) === file && entriesOf(s).delete(name))
    })
})

test('a history begins late with a base, and goes on with another after a lost store', async () => {
  const periods: { files: Files; from: string; head: string }[] = []
  let genesis: Manifest | undefined
  await scenario(SETTINGS, async (s) => {
    const written = new WrittenHistories(s.cluster)
    genesis = s.cluster.genesis
    await s.commitUntilPruned(0)
    const peer = s.cluster.addPeer()
    for (const state of ['ready', 'failing']) {
      const earlier = filesOf(peer)
      const newBase = () => [...filesOf(peer).keys()].find((name) => name.includes('base') && !earlier.has(name))
      while (!newBase()) await s.commitUntilPruned(0)
      await s.commitUntilPruned(0)
      await s.advance(30_000)
      assert.equal(peer.replica?.sinks.status[0]?.state, state)
      const from = String(written.fullHeads.get(Number.parseInt(String(newBase()), 10)))
      periods.push({ files: filesOf(peer), from, head: String(s.replica(0).heads.latestFull) })
      s.loseStore('peer 0')
      await s.commitUntilPruned(0)
      await s.start('peer 0')
    }
  })
  for (const { files, ...heads } of periods) {
    const verdict = await verifyFiles(genesis as Manifest, [files], heads)
    assert.ok(verdict.valid && verdict.firstEpoch <= verdict.epoch, JSON.stringify(verdict))
  }
})

test.run()
