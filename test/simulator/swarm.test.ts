// runs in CI
// time limit: 400 s
/** A small swarm (swarm-seeds.ts), with one seed for each kind of run. */
import { test } from 'uvu'
import { swarm } from './swarm-seeds.js'

test('random runs violate no invariant', () => swarm(5))

test.run()
