// time limit: 900 s
/** Runs `explorer-server.test.ts` in full (see `long-run.ts`). */
await import('./explorer-server.test.js')
