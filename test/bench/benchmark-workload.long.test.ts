// time limit: 600 s
/** Runs `benchmark-workload.test.ts` in full (see `long-run.ts`). */
await import('./benchmark-workload.test.js')
