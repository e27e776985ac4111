// time limit: 3600 s
/**
 * Runs every attack strategy in a real process among seven signers, while one honest signer is
 * killed, another is paused, and all receive transactions. The honest signers keep one order and
 * state and execute the transactions submitted to them. Evidence accuses only Byzantine signers.
 */
import { test } from 'uvu'
import { ATTACK_NAMES, COLLUDE } from '../../../src/lib/protocol/attacks/attack-catalog.js'
import { sevenLive } from './byzantine-cluster.js'

for (const lie of ATTACK_NAMES)
  test(`one Byzantine signer of seven (f_a = 1) is tolerated: ${lie}`, () => sevenLive(`5:${lie}`))

// Progress needs all but n − q = 1 signers. Messages get one second to arrive on a busy machine.
test('two colluding signers of seven (f_s = 3) are tolerated with the synchrony guard', () =>
  sevenLive(`5-6:${COLLUDE}`, { isStuck: true, more: ['--delta', '1000'] }))

test.run()
