// time limit: 600 s
/** Runs `memory.test.ts` in full (see `long-run.ts`). */
await import('./memory.test.js')
