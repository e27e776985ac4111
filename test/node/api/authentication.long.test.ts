// time limit: 600 s
/** Runs `authentication.test.ts` in full (see `long-run.ts`). */
await import('./authentication.test.js')
