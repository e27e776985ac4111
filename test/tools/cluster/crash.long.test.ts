// time limit: 1800 s
/**
 * kill -9 before and after every record and every message of a batch without conflicts, as root,
 * inner signer and leaf, with real processes.
 */
import { killedEverywhere } from './killed-everywhere.js'

killedEverywhere('lone', ['root', 'inner', 'leaf'])
