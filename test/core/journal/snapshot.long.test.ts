// time limit: 600 s
/** Runs `snapshot.test.ts` in full (see `long-run.ts`). */
await import('./snapshot.test.js')
