// time limit: 400 s
/** A small swarm (swarm-seeds.ts). */
import { test } from 'uvu'
import { freshSeed } from '../fresh-seed.js'
import { swarm } from './swarm-seeds.js'

test('fresh seeds violate no invariant', () => swarm(12, freshSeed()))

test.run()
