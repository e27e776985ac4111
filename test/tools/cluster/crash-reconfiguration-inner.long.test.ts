// time limit: 1800 s
/** kill -9 at every record and every message of a reconfiguration, as an inner signer. */
import { killedInReconfiguration } from './killed-in-reconfiguration.js'

killedInReconfiguration('inner')
