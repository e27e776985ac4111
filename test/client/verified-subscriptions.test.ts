// runs in CI
/** Subscriptions at a signer that sends proofs, but forges, omits, replays or reorders. */
import { test } from 'uvu'
import { defineSubscriptionTests } from './subscription-forgeries.js'

defineSubscriptionTests(false)

test.run()
