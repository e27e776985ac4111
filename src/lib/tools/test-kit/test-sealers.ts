/** Keeps a test's sealed values in memory, and opens them under the rule of access that the servers use. */

import { Refusal } from '../../app/client/sealed/refusals.js'
import { type Sealer, sealerOf } from '../../app/client/sealed/sealer.js'
import { type ClusterAccess, HolderState } from '../../app/login/sealed/holder-state.js'
import { issuerOf } from '../../app/machine/keys.js'
import { isCompany, type Owner, type Sealed } from '../../app/machine/sealed/references.js'
import { MusigError, reasonOf } from '../../base/errors.js'
import type { TestKit } from './test-kit.js'

/** Reads and submits with the key of this name. Without one, it reads everything. */
export function accessToKit(kit: TestKit, as?: string): ClusterAccess {
  return {
    async query(path) {
      try {
        return kit.query(path, { as })
      } catch (cause) {
        throw cause instanceof MusigError ? cause : new MusigError('MACHINE_FAILED', reasonOf(cause), { cause })
      }
    },
    submit: async (payload, deps) => kit.submit(payload, { as, deps }),
  }
}

export class TestSealers {
  readonly #envelopes = new Map<Sealed, Uint8Array>()

  constructor(private readonly kit: TestKit) {}

  of(name: Owner, publicKey: string): Sealer {
    const envelopes = this.#envelopes
    const state = new HolderState(accessToKit(this.kit), issuerOf(name))
    return sealerOf(name, {
      async put(sealed, envelope) {
        if (!isCompany(name)) await state.admit(name, publicKey)
        envelopes.set(sealed, envelope)
      },
      async *get(values) {
        const holds = await state.openable(values, { name, publicKey })
        for (const sealed of values) {
          const envelope = envelopes.get(sealed)
          if (!holds.has(sealed)) yield [sealed, new Refusal('notFound')]
          else if (envelope) yield [sealed, { bytes: envelope.length, chunks: [envelope] }]
          else if (isCompany(name)) yield [sealed, new Refusal('absent')]
        }
      },
    })
  }
}
