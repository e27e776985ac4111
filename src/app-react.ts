/** `musig-paxos/app/react`: hooks for a page in React (docs/building/pages.md). */

export type { SubmitStatus } from './lib/app/react/call-sender.js'
export type { ResumedSubmit } from './lib/app/react/resumed-submits.js'
export { type Connection, useConnection } from './lib/app/react/use-connection.js'
export { type LiveStatus, useList, useRow } from './lib/app/react/use-live.js'
export { type OpenedValue, useSealed } from './lib/app/react/use-sealed.js'
export { useResumedSubmits, useSubmit } from './lib/app/react/use-submit.js'
