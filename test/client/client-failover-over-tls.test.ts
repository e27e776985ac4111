// runs in CI
/** Failover over TLS, with a token from an access file. */
import { test } from 'uvu'
import { addToken } from '../../src/lib/node/api/access/token-file.js'
import { N, testFailover } from './failover-cases.js'
import { tlsClusterFiles } from './tls-cluster.js'

testFailover(async () => {
  const files = await tlsClusterFiles(N, 'client-moves')
  const token = await addToken(files.access, { name: 'operator', role: 'operate' })
  return [files, { token, manifest: files.manifest, verify: false }]
})

test.run()
