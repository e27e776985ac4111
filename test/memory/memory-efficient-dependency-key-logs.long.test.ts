// time limit: 600 s
/** Runs `memory-efficient-dependency-key-logs.test.ts` in full (see `long-run.ts`). */
await import('./memory-efficient-dependency-key-logs.test.js')
