/**
 * Reading the logs of a cluster: lines are merged by time, and reading continues after a file is
 * rotated or truncated.
 */
import { appendFileSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ClusterFolder, type ClusterRecord } from '../../../../src/lib/tools/cluster/cluster-folder.js'
import { LogReader } from '../../../../src/lib/tools/cluster/local/log-reader.js'

const home = mkdtempSync(join(tmpdir(), 'musig-logs-'))
const folder = new ClusterFolder(home, 'c')
const logs = [0, 1].map((index) => join(folder.path, `logs/${index}.log`))

test.before(async () => {
  mkdirSync(join(folder.path, 'logs'), { recursive: true })
  const paths = { url: 'http://127.0.0.1:1', key: 'key', store: 'store' }
  const signers = [0, 1].map((index) => ({
    ...{ index, name: `signer-${index}`, publicKey: new Uint8Array(48), log: `logs/${index}.log` },
    ...{ ...paths, pid: null, joinedIn: null, evictedIn: null },
  }))
  const record: ClusterRecord = {
    ...{
      id: '0'.repeat(64),
      name: 'c',
      n: 2,
      manifest: 'm',
      epochs: [],
      tokenFile: 't',
      addresses: 'a',
      pack: 1,
      apart: [],
      batchSize: 1,
      snapshotEvery: 0,
      archive: [],
    },
    ...{ signers, peers: [], liars: [], createdAt: 'now' },
  }
  await folder.write(record)
})
test.after(() => rmSync(home, { recursive: true }))

function line(self: number, second: number, msg: string, fields: object = {}): string {
  return `${JSON.stringify({ level: 30, time: new Date(second * 1000).toISOString(), self, ...fields, msg })}\n`
}

function reader(txId?: string): () => string[] {
  const all = new LogReader(folder, { node: undefined, txId })
  return () => [...all.read()].map(({ message }) => message)
}

test('only complete lines are returned, in time order and once each', () => {
  const long = 'ä'.repeat(200_000)
  writeFileSync(
    logs[0] ?? '',
    `${line(0, 1, 'a')}Error: without a time\n${line(0, 3, long)}${line(0, 5, 'e').slice(0, 20)}`,
  )
  writeFileSync(logs[1] ?? '', `${line(1, 2, 'b')}${line(1, 4, 'd')}`)
  const read = reader()
  assert.equal(read(), ['a', 'Error: without a time', 'b', long, 'd'])
  appendFileSync(logs[0] ?? '', line(0, 5, 'e').slice(20))
  assert.equal([read(), read()], [['e'], []])
})

test('reading continues after a log is rotated or truncated', () => {
  writeFileSync(logs[0] ?? '', line(0, 1, 'before the restart'))
  const read = reader()
  read()
  renameSync(logs[0] ?? '', `${logs[0]}.old`)
  writeFileSync(logs[0] ?? '', line(0, 9, 'new'))
  assert.equal(read(), ['new'])
  writeFileSync(logs[0] ?? '', '')
  read()
  appendFileSync(logs[0] ?? '', line(0, 10, 'x'))
  assert.equal(read(), ['x'])
})

test('bare values that a state machine prints are shown unchanged', () => {
  writeFileSync(logs[0] ?? '', `${line(0, 1, 'a')}42\ntrue\nnull\n"text"\nwords\n`)
  writeFileSync(logs[1] ?? '', '')
  assert.equal(reader()(), ['a', '42', 'true', 'null', '"text"', 'words'])
})

test('the lines of a transaction include earlier lines about its batch', () => {
  writeFileSync(logs[0] ?? '', line(0, 1, 'suspicion', { batchId: 'b1' }) + line(0, 2, 'other', { batchId: 'b2' }))
  writeFileSync(logs[1] ?? '', line(1, 3, 'executed', { batchId: 'b1', txIds: ['abcdef12'] }))
  assert.equal(reader('abcdef')(), ['suspicion', 'executed'])
})

test.run()
