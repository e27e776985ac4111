// time limit: 1800 s
/**
 * A root is killed and left down. A responder is then killed at each record and
 * message of the recovery, with real processes.
 */
import { killedInRecovery } from './killed-in-recovery.js'

killedInRecovery('follower')
