/** One end of a connection in virtual time, on which Node's HTTP code and `ws` run unchanged. */
import { Duplex } from 'node:stream'
import { type Handle, Program } from './program.js'

/** Lets something arrive at the other end, in order, or never. */
export type Carry = (arrive: () => void) => void

export class VirtualSocket extends Duplex implements Handle {
  readonly isBackground = false
  readonly remoteAddress = '192.0.2.1'
  connecting = false
  other: VirtualSocket | undefined
  readonly #program = Program.current

  constructor(
    readonly description: string,
    private readonly carry: Carry,
  ) {
    super({ allowHalfOpen: false })
    this.#program?.handles.add(this)
  }

  connectTo(other: VirtualSocket): void {
    this.other = other
    other.other = this
    this.connecting = false
    this.#receive(() => this.emit('connect'))
  }

  fail(code: 'ECONNREFUSED' | 'ECONNRESET'): void {
    this.#receive(() => this.destroy(Object.assign(new Error(code), { code })))
  }

  override _read(): void {}

  override _writev(chunks: { chunk: Buffer }[], done: () => void): void {
    if (this.connecting) return void this.once('connect', () => this._writev(chunks, done))
    this.#send(Buffer.concat(chunks.map(({ chunk }) => chunk)))
    done()
  }

  override _final(done: () => void): void {
    this.#send(null)
    done()
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#program?.handles.delete(this)
    if (!this.writableFinished) this.#send(null)
    done(error)
  }

  #send(bytes: Buffer | null): void {
    const { other } = this
    if (other && bytes?.length !== 0) this.carry(() => other.#receive(() => other.push(bytes)))
  }

  #receive(event: () => void): void {
    if (this.destroyed) return
    if (this.#program) this.#program.run(event)
    else event()
  }

  setTimeout(): void {}
  setKeepAlive(): void {}
  ref(): void {}
  unref(): void {}
}
