/** Decides whether a node keeps the other users of its machine from reading through its loopback ports. */
import type { Manifest } from '../../../protocol/model/manifest.js'

/**
 * Whether the nodes of a cluster need a token on loopback without being told to. Clients and peers
 * of 0.10.0 send none, so the operator of a cluster that may have some chooses the moment, with
 * `--require-token`. They cannot read a genesis manifest with a salt, so such a cluster has none.
 */
export function isPrivateFromGenesis(genesis: Manifest): boolean {
  return genesis.salt !== undefined
}
