/** A TCP relay in front of a node's API, which can treat WebSockets as faulty proxies do. */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'

/** What happens to a connection that begins with an upgrade. Other connections always work. */
export const OBSTACLES = [
  'refuses the upgrade',
  'drops the connection',
  'never answers the upgrade',
  'passes nothing',
  'passes only requests',
  'passes only responses',
] as const

export class SocketRelay {
  obstacle: (typeof OBSTACLES)[number] | undefined
  /** The first line of each connection so far, without its parameters. */
  readonly firstLines: string[] = []
  readonly #sockets = new Set<Socket>()
  readonly #server = createServer((client) => {
    this.#track(client).once('data', (first) => this.#relay(client, first))
  })

  private constructor(private readonly target: URL) {}

  static async start(target: string): Promise<SocketRelay> {
    const relay = new SocketRelay(new URL(target))
    await once(relay.#server.listen(0, '127.0.0.1'), 'listening')
    return relay
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  /** Ends all connections, and forgets them. */
  reset(): void {
    this.obstacle = undefined
    this.firstLines.length = 0
    for (const socket of this.#sockets) socket.destroy()
  }

  close(): void {
    this.reset()
    this.#server.close()
  }

  #track(socket: Socket): Socket {
    this.#sockets.add(socket)
    return socket.on('error', () => {}).on('close', () => this.#sockets.delete(socket))
  }

  #relay(client: Socket, first: Buffer): void {
    const head = first.toString('latin1')
    this.firstLines.push(/^\S+ [^ ?]+/.exec(head)?.[0] ?? '')
    const isUpgrade = /^upgrade: websocket/im.test(head)
    const obstacle = isUpgrade ? this.obstacle : undefined
    if (obstacle === 'refuses the upgrade')
      return void client.end('HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n')
    if (obstacle === 'drops the connection') return void client.destroy()
    if (obstacle === 'never answers the upgrade') return
    const node = this.#track(connect(Number(this.target.port), this.target.hostname))
    const withHost = (data: Buffer) =>
      Buffer.from(data.toString('latin1').replace(/^host: .*/im, `Host: ${this.target.host}`), 'latin1')
    node.write(withHost(first))
    client.on('close', () => node.destroy())
    node.on('close', () => client.end())
    if (obstacle === undefined || obstacle === 'passes only requests')
      client.on('data', (data) => node.write(isUpgrade ? data : withHost(data)))
    if (obstacle === undefined || obstacle === 'passes only responses') node.pipe(client)
    else node.once('data', (handshake) => client.write(handshake))
  }
}
