// runs in CI
/** A history sink does not become ready over files that a restore has lost or made false. */
import assert from 'node:assert/strict'
import { test } from 'uvu'
import { epochFileName, epochInFileName } from '../../../../src/lib/node/replica/history/epoch-file.js'
import { type Scenario, scenario } from '../../../simulation/replicas/scenario.js'
import { File, Folder } from '../../../simulation/replicas/virtual-files.js'

const WRITER = 'peer 0'
const SETTINGS = { n: 1, peers: 1, retentionSeconds: 2, writesHistory: true } as const

const folderOf = (s: Scenario): Folder => s.host(WRITER).historyFolder ?? assert.fail('no folder')

function mount(s: Scenario, entries: Folder['entries']): void {
  folderOf(s).entries.clear()
  for (const [name, file] of entries) folderOf(s).entries.set(name, file)
  folderOf(s).sync()
}

async function closeEpochs(s: Scenario): Promise<void> {
  await s.commitUntilPruned(0)
  await s.advance(30_000)
}

function assertFailing(s: Scenario, cause: RegExp): void {
  const [sink] = s.replica(WRITER).sinks.status
  assert.equal(sink?.state, 'failing')
  assert.match(String(sink.lastError), cause)
}

test('a folder that is restored to the time before its first epoch has a gap', () =>
  scenario(SETTINGS, async (s) => {
    await s.advance(1000)
    const backup = folderOf(s).copy()
    assert.match(String([...backup.entries.keys()]), /^\.\w+\.marker$/)
    await closeEpochs(s)
    mount(s, backup.entries)
    await closeEpochs(s)
    assertFailing(s, /lacks the epochs 0 to/)
  }))

test('a new folder gets all held epochs, even if the node dies while it accepts the folder', () =>
  scenario({ ...SETTINGS, retentionSeconds: 3600 }, async (s) => {
    await s.commit(0)
    await s.reconfigure('upgrade')
    await s.advance(5000)
    const markers = [...folderOf(s).entries.keys()].filter((name) => name.endsWith('.marker'))
    mount(s, new Map(markers.map((name) => [name, new File()])))
    await s.crashAt(WRITER, (moment) => /renamed history\//.test(moment))
    await s.start(WRITER)
    await s.advance(5000)
    assert.ok(folderOf(s).entries.has(epochFileName(0)))
  }))

test('a discarded past is recognized in an epoch that the node has skipped, also after a restart', async () => {
  let discarded = new Folder()
  await scenario(SETTINGS, async (s) => {
    await s.advance(7000)
    for (let i = 0; i < 3; i++) await closeEpochs(s)
    discarded = folderOf(s).copy()
  })
  for (const age of [0, 1])
    await scenario(SETTINGS, async (s) => {
      await closeEpochs(s)
      s.loseStore(WRITER)
      const name = epochFileName(s.replica(0).journal.manifest.epoch - age)
      folderOf(s).entries.set(name, discarded.entries.get(name) ?? assert.fail(name))
      await s.start(WRITER)
      await s.advance(5000)
      await closeEpochs(s)
      await s.stop(WRITER)
      await s.start(WRITER)
      await s.advance(5000)
      assertFailing(s, new RegExp(`${name} has other batches`))
    })
})

test('a gap stays marked while its file is unchecked', () =>
  scenario(SETTINGS, async (s) => {
    await closeEpochs(s)
    folderOf(s).entries.set(epochFileName(0), new File())
    await s.advance(5000)
    s.loseStore(WRITER)
    await s.stop(0)
    await s.start(WRITER)
    await s.advance(5000)
    const { entries } = folderOf(s)
    for (const name of entries.keys()) if (epochInFileName(name) !== undefined) entries.delete(name)
    await s.start(0)
    await s.expectCaughtUp()
    await closeEpochs(s)
    assertFailing(s, /lacks epoch 0/)
  }))

test.run()
