// time limit: 600 s
/** Runs `close-epoch.test.ts` in full (see `long-run.ts`). */
await import('./close-epoch.test.js')
