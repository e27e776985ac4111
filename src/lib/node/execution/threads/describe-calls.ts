/** The call with which a machine thread finds out whether a file is a keyed state machine. */
import type { MachineHost } from './machine-host.js'

export interface DescribeCalls {
  isKeyed(): Promise<boolean>
}

export function createDescribeCalls(host: MachineHost): DescribeCalls {
  const { code } = host
  return {
    async isKeyed() {
      if (code.kind !== 'program') return !('default' in code.exports) && typeof code.exports.apply === 'function'
      host.begin('describe')
      const description = await code.program.call('describe', {}).catch(() => undefined)
      return (description as { interface?: unknown } | null | undefined)?.interface === 'keyed'
    },
  }
}
