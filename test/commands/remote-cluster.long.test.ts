// time limit: 900 s
/** Runs `remote-cluster.test.ts` in full (see `long-run.ts`). */
await import('./remote-cluster.test.js')
