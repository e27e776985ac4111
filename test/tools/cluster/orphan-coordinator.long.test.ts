// time limit: 1800 s
/**
 * A root is killed and left down. The coordinator of ballot 1 is then killed at each record and
 * message of the recovery, with real processes.
 */
import { killedInRecovery } from './killed-in-recovery.js'

killedInRecovery('coordinator')
