// time limit: 400 s
/** A small swarm (swarm-seeds.ts), with one seed for each kind of run. */
import { test } from 'uvu'
import { freshSeed } from '../fresh-seed.js'
import { swarm } from './swarm-seeds.js'

test('fresh seeds violate no invariant', () => swarm(5, freshSeed()))

test.run()
