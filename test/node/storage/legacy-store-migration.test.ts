// runs in CI
/** Stores of version 0.1.0 are migrated completely, and damage to them is reported. */
import { test } from 'uvu'
import { declareMigrationTests } from './legacy-stores.js'

declareMigrationTests()

test.run()
