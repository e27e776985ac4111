/**
 * The companies that the operators have admitted, with the public keys of their back ends, or removed, with null.
 * A change here needs an upgrade, so a quorum approves it. Keep every line, and never give a removed company's
 * name to another one, which would inherit its invoices.
 */
export const DECIDED = new Map<string, string | null>([
  // ['east', '3d4017c3e843895a92b70aa74d1b7ebc9c982ccf2ec4968cc0cd55f12af4660c'],
  // ['west', null],
])
