// time limit: 300 s
// runs in CI
/**
 * Byzantine signers as real processes: how they are configured, validated, stored and shown, and
 * what one of them cannot achieve. byzantine.long.test.ts covers every attack strategy.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  checkByzantineSigners,
  describeByzantineSigners,
  haveSameAttacks,
  parseByzantineFlag,
  processName,
} from '../../../src/lib/tools/cluster/local/configure-byzantine-signers.js'
import { startProcess } from '../../../src/lib/tools/cluster/process-control.js'
import { until } from '../../until.js'
import { LyingCluster } from './byzantine-cluster.js'

const cluster = new LyingCluster()

test.after(() => cluster.end())

test('the list of Byzantine signers is parsed, or rejected with advice', async () => {
  assert.equal(parseByzantineFlag(['3:equivocate,7:withhold', '0-2:collude']), [
    { signers: [3], strategy: 'equivocate' },
    { signers: [7], strategy: 'withhold' },
    { signers: [0, 1, 2], strategy: 'collude' },
  ])
  assert.equal(parseByzantineFlag(['none']), [])
  const refused = (byzantine: string, reason: RegExp) =>
    cluster.refused(['cluster', 'up', '-n', '4', '--byzantine', byzantine], 2, 'BAD_INPUT', reason)
  await refused(
    '3:mute',
    /unknown attack strategy “mute”; choose one of silent, withhold, .*twin, collude, split, forge-receipt, .*token$/,
  )
  await refused('4:silent', /--byzantine 4:silent: there is no signer 4; they are numbered 0 to 3/)
  await refused(
    'none,1:silent',
    /--byzantine none,1:silent: none cannot be combined with other values; give either none or the Byzantine signers/,
  )
  await refused('silent', /--byzantine silent is not I:STRATEGY, I-J:STRATEGY or none/)
  await refused('2-1:collude', /2-1 goes backwards/)
  await refused('0-2:collude,1:flip', /signer 1 is named twice/)
})

test('colluding signers share a process whatever the packing, and a signer that is set apart has its own', () => {
  const names = (pack: number, byzantine: string, apart: number[] = []) => {
    const liars = parseByzantineFlag([byzantine]).map((each) => ({ ...each, seed: 'x' }))
    checkByzantineSigners(liars, 7)
    return Array.from({ length: 7 }, (_, index) => processName(index, { n: 7, pack, apart, liars }))
  }
  assert.equal(names(1, '2-4:collude,0:flip'), ['0', '1', '2-4', '2-4', '2-4', '5', '6'])
  assert.equal(names(1, '5-6:split'), ['0', '1', '2', '3', '4', '5-6', '5-6'])
  assert.equal(names(4, '1-2:collude'), ['0-3', '1-2', '1-2', '0-3', '4-6', '4-6', '4-6'])
  assert.equal(names(4, '1-2:collude', [1, 3, 5]), ['0-3', '1-2', '1-2', '3', '4-6', '5', '4-6'])
  assert.ok(haveSameAttacks(parseByzantineFlag(['0-1:flip']), parseByzantineFlag(['1:flip,0:flip'])))
  assert.not.ok(haveSameAttacks(parseByzantineFlag(['0-1:collude']), parseByzantineFlag(['1:collude,0:collude'])))
})

test('up prints a one-line warning and marks each Byzantine signer, also after restarts', async () => {
  const { stderr } = await cluster.good([
    'cluster',
    'up',
    '-n',
    '4',
    '--tolerance',
    '1/2',
    '--pack',
    '3',
    '--machine',
    'documents',
    '--byzantine',
    '3:equivocate',
  ])
  assert.match(stderr, /^Warning: one signer is Byzantine: 3 equivocate$/m)
  const lies = async () => (await cluster.agree()).signers.map(({ lie }) => lie)
  assert.equal(await lies(), [null, null, null, 'equivocate'])
  const shown = await cluster.good(['cluster', 'status'])
  assert.match(shown.stdout, /^Byzantine: 3 equivocate$/m)
  await cluster.refused(
    ['cluster', 'up', '--byzantine', '2:silent'],
    2,
    'BAD_INPUT',
    /runs with different Byzantine signers; stop it first with: musig cluster down/,
  )
  await cluster.good(['cluster', 'restart', '3'])
  assert.equal(await lies(), [null, null, null, 'equivocate'])
  const log = readFileSync(cluster.files.resolve('logs/3.log'), 'utf8')
  assert.is(
    log.match(/"strategy":"equivocate","msg":"this signer is Byzantine: it runs an attack strategy"/g)?.length,
    2,
  )
  await cluster.good(['cluster', 'down'])
  const honest = await cluster.good(['cluster', 'up', '--byzantine', 'none'])
  assert.not.match(honest.stderr, /lies/)
  assert.equal(await lies(), [null, null, null, null])
})

test('the warning says if there are more Byzantine signers than the cluster tolerates', () => {
  const text = (byzantine: string, deltaMs: number) =>
    describeByzantineSigners(
      { liars: parseByzantineFlag([byzantine]).map((each) => ({ ...each, seed: 'x' })) },
      { ...cluster.manifest, deltaMs },
    )
  assert.is(text('0:flip', 0), 'one signer is Byzantine: 0 flip')
  assert.is(
    text('0-1:collude', 0),
    '2 signers are Byzantine: 0-1 collude; this exceeds the fault bound: 2 of 4, but the cluster tolerates at most 1',
  )
  assert.is(
    text('0-1:collude', 50),
    '2 signers are Byzantine: 0-1 collude; tolerated only while messages take less than 50 ms',
  )
  assert.is(
    text('0:flip,1:flip,2:flip', 50),
    '3 signers are Byzantine: 0 flip, 1 flip, 2 flip; this exceeds the fault bound: 3 of 4, but the cluster tolerates at most 2',
  )
  assert.is(describeByzantineSigners({ liars: [] }, cluster.manifest), undefined)
})

test('a signer can be Byzantine only in a test cluster', async () => {
  await cluster.good(['cluster', 'down'])
  const { files } = cluster
  const record = files.read()
  const config = JSON.parse(readFileSync(`${files.processesFolder}/3.json`, 'utf8'))
  const manifest = JSON.parse(readFileSync(config[0].manifest, 'utf8'))
  writeFileSync(config[0].manifest, JSON.stringify({ ...manifest, test: false }))
  writeFileSync(
    `${files.processesFolder}/3.json`,
    JSON.stringify([{ ...config[0], lie: { strategy: 'flip', seed: '1' } }]),
  )
  const log = files.resolve(record.signers[3]?.log ?? '')
  const process = await startProcess(files, '3', log)
  await until('it ends', () => process.ended)
  assert.match(
    readFileSync(log, 'utf8'),
    /Error: cluster “default” is not a test cluster: its signers cannot run an attack strategy \(“flip”\)\n$/,
  )
  writeFileSync(config[0].manifest, JSON.stringify(manifest))
})

test.run()
