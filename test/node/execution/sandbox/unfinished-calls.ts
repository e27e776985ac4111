/** Code that returns before its asynchronous work is done, and code that leaves none. */

export const UNFINISHED = [
  "['b'].forEach(async (key) => state.set(key, await 10))",
  "(async () => { throw new Error('not allowed') })()",
  "(async () => { throw new Error('not allowed') })().catch(() => {})",
  "Promise.resolve().then(() => state.set('b', 10))",
  'new Promise((resolve) => resolve(Promise.resolve()))',
  'Promise.reject()',
  '(async function* () { yield 1 })().next()',
  "['b'].forEach(async (key) => state.set(key, await new Promise(() => {})))",
  "import('none').catch(() => {})",
]

export const FINISHED = [
  "['b'].forEach(async (key) => state.set(key, 10))",
  "Promise.resolve('<pending>')",
  'console.log(1)',
]
