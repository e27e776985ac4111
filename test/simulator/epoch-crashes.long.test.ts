/** Simulated crashes around a reconfiguration, at every record and every send. */
// time limit: 3600 s
import { test } from 'uvu'
import { changing, crashAtEach, pointsOf, RETURNS_MS } from './epoch-crashes.js'

for (const seed of [1, 3])
  for (const type of ['evict', 'admit'] as const)
    for (const deltaMs of [0, 50])
      test(`${type}, Δ ${deltaMs}, seed ${seed}: a signer crashes at every record and every send, and comes back`, async () => {
        const scenario = changing(type, deltaMs, seed)
        await crashAtEach(
          scenario,
          pointsOf(scenario).flatMap((point) =>
            RETURNS_MS.map((backAfterMs): [typeof point, number] => [point, backAfterMs]),
          ),
        )
      })

test.run()
