/** What `npm run dev` and `npm run bench` need to start a cluster. */
import { fileURLToPath } from 'node:url'
import { MACHINE } from '../build.js'

export const SHOPS = ['north', 'south']

/** The client keys that initial-values.yaml names. */
export const KEYS = SHOPS.flatMap((shop) => [`${shop}-login`, `${shop}-staff`])

const PRODUCTION = ['-n', '4', '--tolerance', '1/3', '--retention', '1d']
export const NEW_CLUSTER = [...PRODUCTION, '--machine', MACHINE, '--initial-values', 'initial-values.yaml']

/** The command `musig` of this project. */
export const BIN = fileURLToPath(new URL('bin/run.js', import.meta.resolve('musig-paxos/package.json')))
