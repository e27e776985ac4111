/** Defines `--order`, which chooses between the default order and fair order. */
import { Flags } from '@oclif/core'
import { ORDER_MODES } from '../cluster/order-mode.js'

/** A flag whose value is an `OrderMode`. */
export const orderFlag = Flags.option({
  options: ORDER_MODES,
  description:
    'How transactions are ordered. With fair, they are ordered by the time at which a majority of the signers received them, so that no single signer can front-run or drop one. Clients then send each transaction to all signers, which costs throughput. It needs a time bound, and cannot be changed later (default: default).',
})
