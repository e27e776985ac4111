// time limit: 600 s
/** Runs `keys.test.ts` in full (see `long-run.ts`). */
await import('./keys.test.js')
