// runs in CI
/**
 * A slow start: the waiting command follows the progress in the log, and gives up when it stops.
 */
import { spawn } from 'node:child_process'
import { appendFileSync, copyFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { restoreProgressLogger } from '../../../src/lib/node/replica/checkpoints/restore-progress.js'
import { ClusterFolder, type ClusterRecord } from '../../../src/lib/tools/cluster/cluster-folder.js'
import { awaitReady } from '../../../src/lib/tools/cluster/local/await-ready.js'
import { restoreProgress } from '../../../src/lib/tools/cluster/local/launch-signers.js'

const STALL_MS = 400

test('a process logs every two seconds how many batches it has replayed', () => {
  const lines: object[] = []
  let now = 0
  const restored = restoreProgressLogger({ info: (fields) => lines.push(fields) }, undefined, () => now)
  for (; now < 5000; now += 10) restored()
  assert.equal(lines, [{ batches: 201 }, { batches: 401 }])
})

test('the start waits for a signer only as long as the signer logs progress', async () => {
  const home = mkdtempSync(join(tmpdir(), 'musig-restoring-'))
  const folder = new ClusterFolder(home, 'default')
  mkdirSync(folder.path, { recursive: true })
  const log = folder.resolve('0.log')
  writeFileSync(log, '')
  writeFileSync(folder.resolve('token'), 'a'.repeat(64))
  copyFileSync(
    new URL('../../fixtures/version-1-history/manifest.json', import.meta.url),
    folder.resolve('manifest.json'),
  )
  const signer = {
    index: 0,
    url: 'http://127.0.0.1:9',
    publicKey: new Uint8Array(48),
    log: '0.log',
    joinedIn: null,
    evictedIn: null,
  }
  const record = {
    signers: [signer],
    peers: [],
    epochs: [],
    n: 1,
    pack: 1,
    apart: [],
    liars: [],
    tokenFile: 'token',
    manifest: 'manifest.json',
  } as unknown as ClusterRecord
  let lines = 0
  const info = (fields: object, msg: string) => appendFileSync(log, `${JSON.stringify({ ...fields, msg })}\n`)
  const restored = restoreProgressLogger({ info }, undefined, () => 2000 * ++lines)
  const saying = setInterval(restored, STALL_MS / 4)
  const begun = performance.now()
  setTimeout(() => clearInterval(saying), 5 * STALL_MS)
  try {
    // Like a process that has only just started, this one is not found by its command line.
    const started = [{ pid: process.pid, name: '0', ended: false, logBegin: 0 }]
    await awaitReady(folder, record, {
      started,
      quorum: 1,
      signal: new AbortController().signal,
      onProgress: () => {},
      stallMs: STALL_MS,
    })
    assert.unreachable()
  } catch (error) {
    assert.match(String(error), /has made no progress/)
    assert.ok(performance.now() - begun > 5 * STALL_MS, 'it gave up while the signer went on')
  } finally {
    clearInterval(saying)
    rmSync(home, { recursive: true })
  }
})

test('the reason for a failed start comes from the output of this start, not of an earlier one', async () => {
  const home = mkdtempSync(join(tmpdir(), 'musig-failing-'))
  const folder = new ClusterFolder(home, 'default')
  mkdirSync(folder.path, { recursive: true })
  const signer = {
    index: 0,
    url: 'http://127.0.0.1:9',
    publicKey: new Uint8Array(48),
    log: '0.log',
    joinedIn: null,
    evictedIn: null,
  }
  const record = {
    signers: [signer],
    peers: [],
    epochs: [],
    n: 1,
    pack: 1,
    apart: [],
    liars: [],
  } as unknown as ClusterRecord
  // The start does not wait for a signer that reaches no other signer.
  const child = spawn(process.execPath, [
    '-e',
    'setInterval(() => {}, 1000)',
    '--',
    '--pack',
    join(folder.processesFolder, '0.json'),
  ])
  const before = 'Error: the port was in use\n'
  const failed = async (said: string): Promise<string> => {
    writeFileSync(folder.resolve('0.log'), before + said)
    const started = [{ pid: process.pid, name: '0', ended: true, logBegin: before.length }]
    return awaitReady(folder, record, {
      started,
      quorum: 1,
      signal: new AbortController().signal,
      onProgress: () => {},
    }).then(
      () => 'none',
      ({ message }: Error) => message,
    )
  }
  try {
    assert.match(await failed(''), /^signer 0 exited during startup; its log is/)
    assert.match(
      await failed('Error: the disk is full\n'),
      /^signer 0 exited during startup: the disk is full; its log is/,
    )
    const refused = { signer: 3, reason: 'handshake refused: it speaks version 2, not 1', msg: 'no link' }
    assert.match(
      await failed(`${JSON.stringify(refused)}\n`),
      /startup: handshake refused: it speaks version 2, not 1; its log is/,
    )
  } finally {
    child.kill()
    rmSync(home, { recursive: true })
  }
})

test('a deleted log yields no lines and does not abort a start', () => {
  assert.is(restoreProgress(new ClusterFolder(tmpdir(), 'nowhere'), [{ log: 'gone.log' }]), '')
})

test.run()
