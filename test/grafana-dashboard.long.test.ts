// time limit: 300 s
/** Runs `grafana-dashboard.test.ts` in full (see `long-run.ts`). */
await import('./grafana-dashboard.test.js')
