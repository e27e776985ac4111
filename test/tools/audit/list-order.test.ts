// runs in CI
/** The list of a peer's history has the order in which that peer has executed, as its other sinks do. */
import assert from 'node:assert/strict'
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import { present } from '../../../src/lib/base/errors.js'
import { makeTemporaryFolder } from '../../../src/lib/system/temporary-folder.js'
import { type Scenario, scenario } from '../../simulation/replicas/scenario.js'
import { filesOf, verifyFiles, WrittenHistories } from '../../simulation/replicas/written-histories.js'

const PEER = 'peer 0'
const folder = makeTemporaryFolder('musig-test-')
test.after(() => rmSync(folder, { recursive: true }))

/** A batch without keys needs no confirmation, so it could overtake the others when the peer catches up. */
async function writeMixedBatches(s: Scenario): Promise<void> {
  for (let round = 0; round < 2; round++) {
    await Promise.all([0, 1, 2].map((to) => s.commit(to, ['hot', `key ${to}`])))
    s.submit(3, [])
    await s.advance(200)
  }
}

test('the list has the order of a peer that catches up, also after a kill and in a later epoch', async () => {
  const listFile = join(folder, 'list.jsonl')
  let audit: (() => ReturnType<typeof verifyFiles>) | undefined
  let executed: string[] = []
  await scenario({ n: 4, tolerance: '1/3', peers: 1, writesHistory: true }, async (s) => {
    const written = new WrittenHistories(s.cluster)
    await s.commit(0)
    await s.stop(PEER)
    await writeMixedBatches(s)
    await Promise.all([s.crashAt(PEER, 'record confirm'), s.host(PEER).start()])
    await s.start(PEER)
    await s.reconfigure('upgrade')
    await s.expectCaughtUp()
    s.freeze(PEER)
    await writeMixedBatches(s)
    s.thaw(PEER)
    await s.reconfigure('upgrade')
    await s.expectCaughtUp()
    await s.advance(2000)
    await written.collect()
    const { executor } = s.replica(PEER)
    executed = Array.from({ length: executor.executedTransactions }, (_, position) => executor.idAt(position))
    const [files, head] = [filesOf(s.host(PEER)), present(written.heads.get(2), 'the head')]
    audit = () => verifyFiles(s.cluster.genesis, [files], { head, listFile })
  })
  assert.ok((await present(audit, 'the audit')()).valid)
  const lines = readFileSync(listFile, 'utf8').trimEnd().split('\n').slice(1)
  assert.deepEqual(
    lines.map((line) => JSON.parse(line).txId),
    executed,
  )
})

test.run()
