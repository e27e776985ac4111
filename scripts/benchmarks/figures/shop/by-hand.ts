/** The shop with hand-written validation. */
import { checkWith } from './shop.js'

export { apply } from './shop.js'

const isName = (value: unknown) => typeof value === 'string' && /^[a-z0-9-]{1,32}$/.test(value)
const isAmount = (value: number) => Number.isInteger(value) && value >= 1 && value <= 1_000_000

export const check = checkWith(
  ({ customer, item, quantity, price, note }) =>
    isName(customer) &&
    isName(item) &&
    isAmount(quantity) &&
    isAmount(price) &&
    typeof note === 'string' &&
    note.length <= 200,
)
