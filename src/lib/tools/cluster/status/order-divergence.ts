/**
 * Compares the orders in which signers have executed the same batches. The orders can differ only
 * if more signers are Byzantine than the cluster tolerates. Signers that have executed different
 * sets of batches are not compared, because one of them may merely be behind.
 */
import { formatSignerRanges } from '../local/saved-network-faults.js'
import { comparableOrderOf, type NodeDigests } from './collect-digests.js'

/**
 * If the same batches were executed in several orders, returns the signers of each order. Returns
 * an empty list if all signers agree. The state of a built-in state machine follows from the order,
 * so with `isBuiltInMachine` it reveals a divergence in an epoch that the order digest omits.
 */
export function findDivergentOrders(
  signers: readonly (NodeDigests & { index: number })[],
  isBuiltInMachine: boolean,
): number[][] {
  const sets = new Map<string, Map<string, number[]>>()
  for (const signer of signers) {
    const { index, executedDigest, machineDigest } = signer
    const digest = comparableOrderOf(signer)
    if (digest === null || executedDigest === null) continue
    const order = isBuiltInMachine ? `${digest} ${machineDigest}` : digest
    const orders = sets.get(executedDigest) ?? new Map<string, number[]>()
    sets.set(executedDigest, orders.set(order, [...(orders.get(order) ?? []), index]))
  }
  return [...sets.values()].filter((orders) => orders.size > 1).flatMap((orders) => [...orders.values()])
}

/** Describes diverging orders for the user; no lines if all signers agree. */
export function orderWarnings(orders: readonly (readonly number[])[]): string[] {
  if (orders.length === 0) return []
  const groups = orders.map((signers) => `signer${signers.length > 1 ? 's' : ''} ${formatSignerRanges(signers)}`)
  return [
    `The order DIVERGES: the same batches were executed in one order at ${groups.join(', in another at ')}.`,
    'Honest signers can disagree only if more signers are Byzantine than the cluster tolerates: musig inspect faults lists the provably faulty ones (docs/simulator.md).',
  ]
}
