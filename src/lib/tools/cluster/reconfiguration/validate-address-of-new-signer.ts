/** Checks the address of a joining signer against the addresses of the remaining signers. */
import { equalBytes, toHex } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import type { AddressBook } from '../../../node/process/config-files.js'
import {
  type Advertised,
  addressTaken,
  isLoopbackAddress,
  isSameAddress,
} from '../../../node/process/validate-advertised-addresses.js'
import type { Endpoint, Report } from './probe-signers.js'
import { nextManifestOf, type Proposal } from './proposal-file.js'

/**
 * Checks a proposal against the endpoints that the caller knows and the link addresses that signers
 * have reported. Fewer than half of the reports cannot block the proposal, because they may be
 * false. Returns a warning if no signer has reported addresses. Throws `BAD_INPUT` on a conflict.
 */
export function checkAgainstSigners(
  proposal: Proposal,
  endpoints: readonly Endpoint[],
  reports: readonly Report[],
): string | undefined {
  if (proposal.addresses.length === 0) return undefined
  const apis = new Map(endpoints.flatMap(({ publicKey, url }) => (publicKey ? [[publicKey, url] as const] : [])))
  // An API on loopback, or behind a tunnel, does not show where the links are.
  const withApi = conflictWith(proposal, apis, false)
  if (withApi) throw withApi
  const books = reports
    .map(({ signers = [] }) =>
      signers.flatMap(({ publicKey, address }) => (address ? [[publicKey, address] as const] : [])),
    )
    .filter((entries) => entries.length > 0)
  if (books.length === 0)
    return 'no signer reported the addresses of the others; check yourself that no signer has the new address'
  const [first, ...others] = books.flatMap((entries) => conflictWith(proposal, new Map(entries), true) ?? [])
  if (first && 2 * (1 + others.length) >= books.length) throw first
  return undefined
}

function conflictWith(proposal: Proposal, book: AddressBook, checksReach: boolean): MusigError | undefined {
  const { signers } = nextManifestOf(proposal)
  for (const { publicKey, url } of proposal.addresses) {
    const owner = signers.find((signer) => equalBytes(signer.publicKey, publicKey))?.name ?? 'the new signer'
    const joiner: Advertised = { owner, url: new URL(url) }
    const others = signers.flatMap((signer): Advertised[] => {
      const address = equalBytes(signer.publicKey, publicKey) ? undefined : book.get(toHex(signer.publicKey))
      return typeof address === 'string' && URL.canParse(address) ? [{ owner: signer.name, url: new URL(address) }] : []
    })
    const holder = others.find((other) => isSameAddress(other.url, joiner.url))
    if (holder) return addressTaken(joiner, holder)
    if (checksReach && isLoopbackAddress(joiner.url) && others.some((other) => !isLoopbackAddress(other.url)))
      return new MusigError(
        'BAD_INPUT',
        `${owner} listens at ${joiner.url.origin}, which other machines cannot reach; give wss://HOST:PORT`,
      )
    const areAllLocal = others.length > 0 && others.every((other) => isLoopbackAddress(other.url))
    if (checksReach && areAllLocal && !isLoopbackAddress(joiner.url))
      return new MusigError(
        'BAD_INPUT',
        `${owner} at ${joiner.url.origin} cannot reach the other signers, which listen on loopback only; give it a loopback address too, or first give the others wss://HOST:PORT addresses`,
      )
  }
  return undefined
}
