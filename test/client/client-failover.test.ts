// runs in CI
/** Failover over plain HTTP. */
import { test } from 'uvu'
import { clusterFiles, TOKEN } from '../node/cluster-fixture.js'
import { N, testFailover } from './failover-cases.js'

testFailover(async () => [await clusterFiles(N, 'client-moves'), { token: TOKEN, verify: false }])

test.run()
