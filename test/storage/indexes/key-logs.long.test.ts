// time limit: 600 s
/** Runs `key-logs.test.ts` in full (see `long-run.ts`). */
await import('./key-logs.test.js')
