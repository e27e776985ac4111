/** The shop with validation by zod. */
import * as z from 'zod'
import { checkWith } from './shop.js'

export { apply } from './shop.js'

z.config({ jitless: true })

const name = z.string().regex(/^[a-z0-9-]{1,32}$/)
const amount = z.number().int().min(1).max(1_000_000)
const schema = z.object({ customer: name, item: name, quantity: amount, price: amount, note: z.string().max(200) })
// zod prepares a schema at its first use. Without this line, every call would do so again.
schema.safeParse({})

export const check = checkWith((order) => schema.safeParse(order).success)
