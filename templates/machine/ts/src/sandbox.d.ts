/**
 * The globals of the sandbox beyond those of ES2025. TypeScript also declares `Intl`, `Atomics` and
 * the methods for locales, which fail in the sandbox (node_modules/musig-paxos/docs/reference/sandbox.md).
 */

/** Returns the SHA-256 of bytes, or of a string in UTF-8. */
declare function sha256(data: ArrayBuffer | ArrayBufferView | string): Uint8Array<ArrayBuffer>
declare function structuredClone<Value>(value: Value): Value
declare function atob(base64: string): string
declare function btoa(latin1: string): string

/** Writes to the node's log. */
declare var console: Record<'log' | 'info' | 'warn' | 'error' | 'debug', (...values: unknown[]) => void>

interface ErrorConstructor {
  captureStackTrace(target: object, above?: object): void
}

interface Uint8ArrayConstructor {
  fromHex(text: string): Uint8Array<ArrayBuffer>
  fromBase64(text: string, options?: { alphabet?: 'base64' | 'base64url' }): Uint8Array<ArrayBuffer>
}

interface Uint8Array<TArrayBuffer extends ArrayBufferLike> {
  toHex(): string
  toBase64(options?: { alphabet?: 'base64' | 'base64url'; omitPadding?: boolean }): string
}

declare class TextEncoder {
  readonly encoding: 'utf-8'
  encode(text?: string): Uint8Array<ArrayBuffer>
}

declare class TextDecoder {
  constructor(label?: 'utf-8' | 'utf8', options?: { fatal?: boolean; ignoreBOM?: boolean })
  readonly encoding: 'utf-8'
  readonly fatal: boolean
  readonly ignoreBOM: boolean
  decode(data?: ArrayBuffer | ArrayBufferView): string
}

/** An international domain name or a drive letter fails the call. */
declare class URL {
  constructor(text: string | URL, base?: string | URL)
  static canParse(text: string | URL, base?: string | URL): boolean
  static parse(text: string | URL, base?: string | URL): URL | null
  href: string
  readonly origin: string
  readonly protocol: string
  readonly username: string
  readonly password: string
  readonly host: string
  readonly hostname: string
  readonly port: string
  pathname: string
  search: string
  readonly searchParams: URLSearchParams
  hash: string
  toJSON(): string
}

declare class URLSearchParams {
  constructor(init?: string | Record<string, string> | Iterable<readonly [string, string]>)
  readonly size: number
  append(name: string, value: string): void
  delete(name: string, value?: string): void
  get(name: string): string | null
  getAll(name: string): string[]
  has(name: string, value?: string): boolean
  set(name: string, value: string): void
  sort(): void
  entries(): IteratorObject<[string, string]>
  keys(): IteratorObject<string>
  values(): IteratorObject<string>
  forEach(callback: (value: string, name: string, params: URLSearchParams) => void, self?: unknown): void
  [Symbol.iterator](): IteratorObject<[string, string]>
}
