// time limit: 900 s
/** Runs `manifest.test.ts` in full (see `long-run.ts`). */
await import('./manifest.test.js')
