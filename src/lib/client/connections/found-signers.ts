/** Lays what a client has learned about its signers over the list that its options or its cluster file give. */
import type { Id } from '../../base/bytes.js'

/** The part of a list of signers that can change. All lists have the same indexes. */
interface Signers {
  addresses: readonly string[]
  evicted?: readonly number[]
  linkKeys?: readonly (Uint8Array | undefined)[] | undefined
  publicKeys?: readonly (string | undefined)[] | undefined
}

export class FoundSigners {
  /** By public key, the signers that have joined or moved. */
  readonly #found = new Map<Id, { address: string; linkKey: Uint8Array; replaces: string | undefined }>()
  /** The keys that a confirmed manifest has dropped. */
  readonly evicted = new Set<Id>()
  /** A signer keeps its index, even if the cluster file later lists it at another. */
  #order: Id[] = []

  /** `replaces` is the listed address. Once the list gives another one, that counts again. */
  add(publicKey: Id, address: string, linkKey: Uint8Array, replaces: string | undefined): void {
    this.#found.set(publicKey, { address, linkKey, replaces })
  }

  amend<List extends Signers>(list: List): List {
    const listed = (list.publicKeys ?? []).slice(0, list.addresses.length).filter((key) => key !== undefined)
    // A list that begins with another signer belongs to another cluster.
    const isSameCluster = listed.length === list.addresses.length && listed[0] === (this.#order[0] ?? listed[0])
    if (this.#found.size + this.evicted.size === 0 || !isSameCluster) return list
    this.#order = [...new Set([...this.#order, ...listed, ...this.#found.keys()])]
    const signers = this.#order.map((publicKey) => {
      const [index, found] = [listed.indexOf(publicKey), this.#found.get(publicKey)]
      const address = list.addresses[index]
      return {
        address: found && (address === undefined || address === found.replaces) ? found.address : (address ?? ''),
        linkKey: list.linkKeys?.[index] ?? found?.linkKey,
        isEvicted: this.evicted.has(publicKey) || list.evicted?.includes(index) === true,
      }
    })
    return {
      ...list,
      publicKeys: this.#order,
      addresses: signers.map(({ address }) => address),
      linkKeys: signers.map(({ linkKey }) => linkKey),
      evicted: signers.flatMap(({ isEvicted }, index) => (isEvicted ? index : [])),
    }
  }
}
