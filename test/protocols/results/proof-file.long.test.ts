// time limit: 600 s
/** Runs `proof-file.test.ts` in full (see `long-run.ts`). */
await import('./proof-file.test.js')
