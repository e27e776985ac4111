// time limit: 600 s
/** A swarm of some minutes (swarm-seeds.ts). */
import { test } from 'uvu'
import { swarm } from './swarm-seeds.js'

test('random runs violate no invariant', () => swarm(600))

test.run()
