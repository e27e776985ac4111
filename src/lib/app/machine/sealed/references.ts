/** A sealed value stays at the companies' servers, and a row has only its reference (building/sealed-values.md). */
import { type Account, type Group, issuerOf } from '../keys.js'

/** An issuer's own server, such as `@north`. */
export type Company = `@${string}`

/** Who has sealed a value. */
export type Owner = Account | Company

/** Who may open a sealed value. A group covers only the accounts of companies that hold the value anyway. */
export type Reader = Account | Company | Group

/** The reference to a sealed value, in the form `OWNER#DIGEST`. Knowing it gives no access. */
export type Sealed<Value = unknown> = string & { readonly sealedType: Value }

/** The reference to a sealed file. */
export type SealedFile = Sealed<{ readonly isFile: true }>

export const OWNER_FORM = /^[\w.-]{0,40}@[a-z0-9-]{1,16}$/
const SEALED_FORM = /^[\w.-]{0,40}@[a-z0-9-]{1,16}#[0-9a-f]{64}$/

/** Whether a value has the form of a reference. Use it in a validator. */
export function isSealed(value: unknown): value is Sealed {
  return typeof value === 'string' && SEALED_FORM.test(value)
}

export function ownerOf(sealed: Sealed): Owner {
  return sealed.slice(0, sealed.indexOf('#')) as Owner
}

/** Returns the name of the owner's issuer. */
export function originOf(sealed: Sealed): string {
  return issuerOf(ownerOf(sealed))
}

export function isCompany(reader: string): boolean {
  return reader.startsWith('@')
}
