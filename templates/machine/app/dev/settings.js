/** What `npm run dev` and `npm run bench` need to start a cluster. */
import { fileURLToPath } from 'node:url'
import { MACHINE } from '../build.js'

export const SHOPS = ['north', 'south']

/** The client keys that initial-values.yaml names. */
export const KEYS = SHOPS.flatMap((shop) => [`${shop}-login`, `${shop}-staff`])

/** In production too, the signers keep transactions for one day. */
export const NEW_CLUSTER = ['--machine', MACHINE, '--initial-values', 'initial-values.yaml', '--retention', '1d']

/** The command `musig` of this project. */
export const BIN = fileURLToPath(new URL('bin/run.js', import.meta.resolve('musig-paxos/package.json')))
