/**
 * The transport of the clients in the tests with lying signers. A test file uses the one that its
 * clients have by default. The files in `other-transport/` run it again with the other one.
 */
let isSwapped = false

export function swapTransports(): void {
  isSwapped = true
}

/** Returns the client option `webSocket`. */
export function webSocketFor(client: 'user' | 'service'): boolean {
  return (client === 'user') !== isSwapped
}
