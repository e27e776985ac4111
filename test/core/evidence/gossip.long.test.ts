// time limit: 600 s
/** Runs `gossip.test.ts` in full (see `long-run.ts`). */
await import('./gossip.test.js')
