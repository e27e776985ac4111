// runs in CI
/** Runs the tests of the same name with the other transport. */
import { swapTransports } from '../transport.js'

swapTransports()
await import('../verifying-sender.test.js')
