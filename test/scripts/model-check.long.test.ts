// time limit: 1800 s
/** Runs `model-check.test.ts` with all instances of the models (see `long-run.ts`). */
await import('./model-check.test.js')
