/** The addresses that members have signed, which anyone with a token may read (protocol/members.md, *Addresses*). */
import { toJson } from '../../base/codec.js'
import type { AddressesResponse } from '../contract/members.js'
import type { Manifest } from '../model/manifest.js'
import type { MemberLists } from './member-lists.js'
import { listIdOf, statementCodec } from './statements.js'

export function addressesResponse(lists: MemberLists, { epoch, signers }: Manifest): AddressesResponse {
  const statements = signers.flatMap((signer) => {
    const statement = lists.of(signer).statementOn('addresses')
    return statement ? [[listIdOf(signer), toJson(statementCodec, statement)] as const] : []
  })
  return { epoch, statements: Object.fromEntries(statements) }
}

/** Adds the valid statements of a manifest's signers from a response, which may have any form. */
export async function mergeAddresses(lists: MemberLists, { signers }: Manifest, response: unknown): Promise<void> {
  const { statements } = (response ?? {}) as Partial<AddressesResponse>
  for (const signer of signers) {
    const statement = statements?.[listIdOf(signer)] as { content?: { type?: unknown } } | null | undefined
    if (statement?.content?.type === 'addresses') await lists.merge(signer, [statement])
  }
}

/** Returns the epoch that a response claims, or 0. */
export function claimedEpochOf(response: unknown): number {
  const { epoch } = (response ?? {}) as { epoch?: unknown }
  return typeof epoch === 'number' && Number.isSafeInteger(epoch) && epoch > 0 ? epoch : 0
}
