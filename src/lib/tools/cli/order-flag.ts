/** Defines `--order`, which chooses between the default order and fair order. */
import { Flags } from '@oclif/core'

/** A flag whose value names the order of a cluster. */
export const orderFlag = Flags.option({
  options: ['default', 'fair'] as const,
  description:
    'How transactions are ordered. With fair, they are ordered by the time at which a majority of the signers received them, so that no single signer can front-run or drop one. Clients then send each transaction to all signers, which costs throughput. It needs a time bound, and cannot be changed later (default: default).',
})
