// time limit: 600 s
/** Runs `simulated-drawings.test.ts` in full (see `long-run.ts`). */
await import('./simulated-drawings.test.js')
