/** An in-memory store and transport whose calls a test can inspect and delay. */
import type { Store, Transport, TransportHandlers } from '../../src/lib/node/storage/interfaces.js'

/** Appends wait until the test lets them through. */
export class HeldStore implements Store {
  readonly appends: { records: readonly Uint8Array[]; resolve: () => void; reject: (error: Error) => void }[] = []

  async load(): Promise<Uint8Array[]> {
    return []
  }

  append(records: Iterable<Uint8Array>): Promise<void> {
    const copies = Array.from(records, (record) => record.slice())
    return new Promise((resolve, reject) => {
      this.appends.push({ records: copies, resolve, reject })
    })
  }

  async close(): Promise<void> {}
}

/** Keeps what is sent; the test plays the other side through `handlers`. */
export class RecordingTransport implements Transport {
  readonly sent: { to: number; frame: Uint8Array }[] = []
  handlers: TransportHandlers | undefined

  async start(handlers: TransportHandlers): Promise<void> {
    this.handlers = handlers
  }

  send(to: number, frame: Uint8Array): void {
    this.sent.push({ to, frame })
  }

  async stop(): Promise<void> {}
}
