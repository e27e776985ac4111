// time limit: 1800 s
/**
 * kill -9 of an inner signer before and after every record and every message of conflicting
 * batches, on the fast and the slow path, with real processes.
 */
import { killedEverywhere } from './killed-everywhere.js'

killedEverywhere('rivals', ['inner'])
