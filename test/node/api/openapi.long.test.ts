// time limit: 300 s
/** Runs `openapi.test.ts` in full (see `long-run.ts`). */
await import('./openapi.test.js')
