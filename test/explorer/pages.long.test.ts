// time limit: 600 s
/** Runs `pages.test.ts` in full (see `long-run.ts`). */
await import('./pages.test.js')
