/** Opens `bank.ts` in the test kit. */
import { AppTestKit, publicKeyOf } from '../../src/app-testing.js'
import type { Bank } from './bank.js'
import { bundleOf } from './notes-kit.js'

export const ALFA = 'bank/alfa'

export const bankFile = (version: number): string => bundleOf('bank', { VERSION: `${version}` })

export const refsOf = (page: { rows: { ref: string }[] }): string[] => page.rows.map((row) => row.ref)

export function payoutsFrom(first: number, length: number): { to: typeof ALFA; ref: string }[] {
  return Array.from({ length }, (_, i) => ({ to: ALFA, ref: `r${first + i}` }))
}

export async function openBank() {
  const initialValues = { issuers: { north: publicKeyOf('north-login') } }
  const app = await AppTestKit.open<Bank>(bankFile(1), { initialValues })
  return { app, kit: app.kit, ann: app.signIn('ann@north'), staff: app.service('staff') }
}
