// time limit: 600 s
/** Runs `nodes.test.ts` in full (see `long-run.ts`). */
await import('./nodes.test.js')
