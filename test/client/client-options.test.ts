/** A client explains what to do with the files of a deployment, if it gets their JSON as it is. */
import assert from 'node:assert/strict'
import { test } from 'uvu'
import { Client } from '../../src/lib/client/client.js'
import { manifestToJson } from '../../src/lib/core/model/manifest.js'
import { SmallCluster } from '../core/small-cluster.js'

const { manifest } = new SmallCluster({ n: 1 })
const url = 'http://127.0.0.1:1'

test('the JSON of manifest.json or api.json is refused with the way out', () => {
  assert.throws(() => new Client({ addresses: [url], manifest: manifestToJson(manifest) as never }), {
    code: 'BAD_INPUT',
    message: /readManifest/,
  })
  assert.throws(() => new Client({ addresses: [{ index: 0, url } as never], manifest }), {
    code: 'BAD_INPUT',
    message: /“url” of the entry/,
  })
})

test('a client without a manifest must be told not to verify', () => {
  assert.throws(() => new Client({ addresses: [url] }), {
    code: 'BAD_INPUT',
    message: /“manifest”, or “verify: false”/,
  })
  new Client({ addresses: [url], verify: false }).close()
})

test.run()
