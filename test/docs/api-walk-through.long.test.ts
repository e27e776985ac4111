// time limit: 600 s
/** Runs `api-walk-through.test.ts` in full (see `long-run.ts`). */
await import('./api-walk-through.test.js')
