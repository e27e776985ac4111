/** The second implementation, in Python, reproduces the protocol's test vectors. */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../src/lib/base/bitmap.js'
import { fromHex } from '../src/lib/base/bytes.js'
import { toJson } from '../src/lib/base/codec.js'
import { certificateCodec } from '../src/lib/protocol/model/certificate.js'
import {
  boundsOf,
  manifestToJson,
  nextEpochManifest,
  parseTolerance,
  readManifest,
} from '../src/lib/protocol/model/manifest.js'
import { acceptDigest, valueDigest } from '../src/lib/protocol/model/signed-statement-digests.js'
import { loadCrypto } from '../src/lib/system/crypto/load-crypto.js'
import { skipped } from './skip.js'

const folder = fileURLToPath(new URL('../examples/python', import.meta.url))
const vectors = fileURLToPath(new URL('vectors/protocol.json', import.meta.url))

/** The manifest of epoch 1, in which only the first signer is left, and a certificate of it. */
function laterEpoch(): object {
  const { manifest: genesis, signers } = JSON.parse(readFileSync(vectors, 'utf8'))
  const first = readManifest(genesis)
  const manifest = nextEpochManifest(first, first.signers.slice(0, 1))
  const batchId = 'ab'.repeat(32)
  const value = { base: new Map<string, number>(), predecessors: [], tallies: null }
  const message = acceptDigest(manifest, batchId, 0, valueDigest(manifest.clusterId, value))
  const signature = loadCrypto().bls.sign(fromHex(signers[0].blsSecret), message)
  const certificate = {
    type: 'slow' as const,
    epoch: 1,
    batchId,
    ballot: 0,
    value,
    signers: bitmapOf(1, [0]),
    signature,
  }
  return { manifest: manifestToJson(manifest), certificate: toJson(certificateCodec, certificate) }
}

/** Prints a line for each vector, and one for a forged certificate. */
const PROGRAM = `
import json, musig, sys
vectors = json.load(open(${JSON.stringify(vectors)}))
manifest = musig.Manifest(vectors['manifest'])
print('clusterId', manifest.cluster.hex() == vectors['clusterId'])
print('bounds', [manifest.quorum, manifest.inclusion] == [vectors['bounds'][name] for name in ('quorum', 'inclusion')])
for one in vectors['certificates']: print(one['json']['type'], musig.verify(manifest, one['json']) is None)
slow = vectors['certificates'][1]['json']
print('tampered', musig.verify(manifest, {**slow, 'ballot': 1}) == 'the signature does not hold')
later = json.load(sys.stdin)
print('later epoch', musig.verify(musig.Manifest(later['manifest']), later['certificate']) is None)
try: print('manifest of another epoch', musig.verify(manifest, later['certificate']), False)
except ValueError as error: print('manifest of another epoch', 'give the manifest of epoch 1' in str(error))
ranked = vectors['priority']
print('manifest with a priority', musig.Manifest(ranked['manifest']).cluster.hex() == ranked['clusterId'])
for one in ranked['epochs']:
    n = len(one['ranks'])
    signers = musig.priority_list(bytes.fromhex(ranked['clusterId']), one['epoch'], n)
    print('ranks', [signers.index(signer) for signer in range(n)] == one['ranks'])
    print('coordinators', [signers[rank:] + signers[:rank] for rank in one['ranks']] == one['coordinators'])
for one in vectors['ranked']: print(one['name'], musig.order([{**batch, 'id': batch['batchId'], 'keys': ['k']} for batch in one['batches']]) == one['order'])
`

/** The thresholds of 1 to 40 signers with several tolerances. */
function thresholds(): object[] {
  return ['1/3', '2/6', '1/2', '3/5', '2/3'].flatMap((tolerance) =>
    Array.from({ length: 40 }, (_, i) => ({ tolerance, ...boundsOf(i + 1, parseTolerance(tolerance)) })),
  )
}

/** Also counts the votes of fast certificates with the tolerance 1/3, whatever their signatures. */
const THRESHOLDS_PROGRAM = `
import json, musig, sys
document = json.load(open(${JSON.stringify(vectors)}))['manifest']
def manifest_of(n, tolerance):
    signers = [{**document['signers'][0], 'publicKey': f'{i:096x}'} for i in range(n)]
    return musig.Manifest({**document, 'signers': signers, 'tolerance': tolerance, 'timeBoundMs': 1000})
for one in json.load(sys.stdin):
    m = manifest_of(one['n'], one['tolerance'])
    expected = [one[name] for name in ('quorum', 'fastQuorum', 'inclusion', 'resultThreshold')]
    print(one['n'], one['tolerance'], [m.quorum, m.fast_quorum, m.inclusion, m.threshold] == expected)
musig.bls.verify = lambda *_: True
def verdicts(*groups):
    entries = [{'signers': signers, 'view': {'heights': {}, 'pending': [], **view}} for signers, view in groups]
    def verdict(entries):
        certificate = {'type': 'fast', 'epoch': 0, 'batchId': 'ab' * 32, 'votes': {'entries': entries, 'signature': ''}}
        return musig.verify(manifest_of(4, '1/3'), certificate)
    return {verdict(entries), verdict(entries[::-1])} - {'statements out of order'}
print('four votes', verdicts(('0f', {})) == {None})
print('three votes', verdicts(('07', {})) == {'3 signatures, 4 are needed'})
print('another order', verdicts(('07', {}), ('08', {'pending': ['cd' * 32]})) == {'a pair is not decisive'})
print('another verdict', verdicts(('07', {}), ('08', {'untimely': True})) == {'the verdict on the timestamp is not decisive'})
`

/** Expects that a program prints at least this many lines, each of which ends in `True`. */
function expectAllTrue(program: string, input: object, count: number): void {
  const { stdout, stderr, status } = spawnSync('python3', ['-B', '-c', program], {
    cwd: folder,
    encoding: 'utf8',
    input: JSON.stringify(input),
  })
  const lines = stdout.trim().split('\n')
  assert.ok(status === 0 && lines.length >= count, stderr)
  assert.equal(
    lines.filter((line) => !line.endsWith(' True')),
    [],
  )
}

const python = spawnSync('python3', ['-c', 'import sys; sys.exit(sys.version_info < (3, 9))'])
if (python.status !== 0) skipped(2, 'there is no python3 (3.9 or later)', 'python3')
else {
  test('the Python implementation reproduces the certificates and orders of the vectors', () =>
    expectAllTrue(PROGRAM, laterEpoch(), 11))
  test('it derives the same thresholds, and a fast certificate needs a fast quorum', () =>
    expectAllTrue(THRESHOLDS_PROGRAM, thresholds(), 204))
}

test.run()
