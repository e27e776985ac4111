// time limit: 600 s
/** A swarm with each combination of size, attack and signing delay (swarm-seeds.ts). */
import { test } from 'uvu'
import { swarm } from './swarm-seeds.js'

test('random runs violate no invariant', () => swarm(140))

test.run()
