// time limit: 600 s
/** Runs `transaction-id-table.test.ts` in full (see `long-run.ts`). */
await import('../storage/indexes/id-table.test.js')
