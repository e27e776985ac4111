/** The second implementation, in Python, reproduces the protocol's test vectors. */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../src/lib/base/bitmap.js'
import { fromHex } from '../src/lib/base/bytes.js'
import { toJson } from '../src/lib/base/codec.js'
import { certificateCodec } from '../src/lib/core/model/certificate.js'
import { manifestToJson, nextEpochManifest, readManifest } from '../src/lib/core/model/manifest.js'
import { acceptDigest, valueDigest } from '../src/lib/core/model/signed-statement-digests.js'
import { loadCrypto } from '../src/lib/crypto/load-crypto.js'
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

const python = spawnSync('python3', ['-c', 'import sys; sys.exit(sys.version_info < (3, 9))'])
if (python.status !== 0) skipped(1, 'there is no python3 (3.9 or later)')
else
  test('the Python implementation reproduces the certificates and orders of the vectors', () => {
    const { stdout, stderr } = spawnSync('python3', ['-B', '-c', PROGRAM], {
      cwd: folder,
      encoding: 'utf8',
      input: JSON.stringify(laterEpoch()),
    })
    const lines = stdout.trim().split('\n')
    assert.ok(lines.length >= 11, stderr)
    assert.equal(
      lines.filter((line) => !line.endsWith(' True')),
      [],
    )
  })

test.run()
