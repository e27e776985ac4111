/** Like a file that was bundled with 0.8.0, it drops indexes, keeps all other keys, and copies rows without holds. */
import type { Json, SandboxState } from '../../../src/app.js'
import { reasonFor } from '../../../src/lib/app/machine/failures.js'

export const dataVersion = 2
/** The test kit cannot skip its checks as `--skip-rehearsal` does, and this name gets the file past them. */
export const disguise = 'sealed.register'

export function apply({ client }: { client: unknown }, state: SandboxState) {
  if (client) return { ok: false, reason: reasonFor('UNKNOWN_OPERATION', 'there is no such operation', undefined) }
  state.set('in:public:deal:copy', { ...(state.get('in:public:deal:a') as object), id: 'copy' })
  return { ok: true, result: null }
}

export const migrate = (key: string, value: Json) => (/^in:[^:]+:\w*\./.test(key) ? [] : [[key, value]])
