/** The identity by which a node shares its capacity among its clients. */
import type { IncomingMessage } from 'node:http'

/**
 * The name of a token, followed by any names that tell its holders apart. Tokens share a node's
 * capacity first, so that a token gains nothing from having many holders.
 */
export type Caller = readonly [token: string, ...holder: string[]]

/** Identifies the caller of a request that has been authenticated. */
export type IdentifyCaller = (request: IncomingMessage) => Caller

/** Stands for all clients of a loopback API. No token has an empty name. */
export const LOCAL_CALLER: Caller = ['']
