// time limit: 1800 s
/** kill -9 of a signer before and after every message that it sends about its own eviction. */
import { killedInEviction } from './killed-in-eviction.js'

killedInEviction(['send'])
