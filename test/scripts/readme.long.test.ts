// time limit: 300 s
// runs in CI
/**
 * Runs the commands in the README verbatim. `pages.long.test.ts` covers all pages.
 */
import { test } from 'uvu'
import { followPages } from './doc-examples.js'

test('the commands of the README work as documented', async () => {
  await followPages(['README.md'])
})

test.run()
