/** The tables of limits that tests change. The runner checks that each file restores them. */
export { API_LIMITS } from '../../src/lib/contract/api-constants.js'
export { LIMITS } from '../../src/lib/core/model/protocol-limits.js'
export { THRESHOLDS } from '../../src/lib/core/model/thresholds.js'
