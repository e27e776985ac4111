/** The tables of limits that tests change. The runner checks that each file restores them. */
export { API_LIMITS } from '../../src/lib/protocol/contract/api-constants.js'
export { LIMITS } from '../../src/lib/protocol/model/protocol-limits.js'
export { THRESHOLDS } from '../../src/lib/protocol/model/thresholds.js'
