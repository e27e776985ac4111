// alone
// time limit: 1800 s
/** Runs every command in the README and docs/ verbatim. */
import { test } from 'uvu'
import { followPages } from './doc-examples.js'

test('the commands of all pages work as documented', async () => {
  await followPages([])
})

test.run()
