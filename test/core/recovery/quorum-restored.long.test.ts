// time limit: 600 s
/** Runs `quorum-restored.test.ts` in full (see `long-run.ts`). */
await import('./quorum-restored.test.js')
