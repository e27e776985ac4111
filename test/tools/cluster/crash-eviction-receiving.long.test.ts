// time limit: 1800 s
/** kill -9 of a signer at every record and every received message of its own eviction. */
import { killedInEviction } from './killed-in-eviction.js'

killedInEviction(['append', 'receive'])
