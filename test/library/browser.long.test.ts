// time limit: 600 s
/** Runs `browser.test.ts` in full (see `long-run.ts`). */
await import('./browser.test.js')
