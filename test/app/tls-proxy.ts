/** The proxy that adds TLS in front of a shop's server. */
import { once } from 'node:events'
import { request } from 'node:http'
import { createServer, type Server } from 'node:https'
import { pipeline } from 'node:stream'

export async function startTlsProxy(port: number, serverPort: number, pem: string): Promise<Server> {
  const proxy = createServer({ cert: pem, key: pem }, (incoming, outgoing) => {
    const { method, url: path, headers } = incoming
    const forwarded = request({ host: '127.0.0.1', port: serverPort, method, path, headers }, (response) =>
      pipeline(response, outgoing.writeHead(response.statusCode ?? 502, response.headers), () => {}),
    )
    incoming.pipe(forwarded).on('error', () => outgoing.destroy())
  })
  await once(proxy.listen(port, '127.0.0.1'), 'listening')
  return proxy
}
