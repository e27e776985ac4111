// runs in CI
/** Reads share their messages, so a key that no message can carry must never enter one. */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { keyOfPath } from '../../../src/lib/client/reading/key-of-path.js'
import { ReadConsistency } from '../../../src/lib/node/api/reads/read-consistency.js'
import { readValues } from '../../../src/lib/node/api/reads/serve-values.js'
import type { RequestContext } from '../../../src/lib/node/api/route-handlers.js'
import { controllerFor, LOCAL_CALLER } from '../../../src/lib/system/caller.js'
import { scenario } from '../../simulation/replicas/scenario.js'

const KEY = '\ufeffkey'

test('a fresh read of a key with a byte order mark does not fail the reads beside it', () =>
  scenario({ n: 4, tolerance: '1/3' }, async (s) => {
    await s.commit(0)
    const replica = s.replica(0)
    const reads = new ReadConsistency(replica.executor, (keys, limitMs) => replica.readBarrier(keys, limitMs))
    await Promise.all(
      [['other'], [KEY], KEY, ['hot']].map((target) =>
        reads.awaitLinearizable(target, 5000, controllerFor(LOCAL_CALLER)),
      ),
    )
  }))

test('no proof of such a key is requested', async () => {
  const url = new URL(`http://node.invalid/api/values?prove=true&key=${encodeURIComponent(KEY)}`)
  const context = { url, lease: { giveBack(_bytes: number) {} } } as RequestContext
  assert.match(await readValues(context).then(() => 'accepted', String), /byte order mark/)
  assert.is(keyOfPath('default', KEY), undefined)
})

test.run()
