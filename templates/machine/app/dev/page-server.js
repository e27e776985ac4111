/** Serves the page from its sources with Vite. The shops' servers pass their requests on to it. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import * as vite from 'vite'

/** Starts the server on any free port, and returns its address. */
export async function startPageServer() {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address()
  // With a server of its own, Vite would end the process at SIGTERM, before the signers are stopped.
  const { middlewares } = await vite.createServer({
    server: { middlewareMode: true, ws: { server, clientPort: port } },
  })
  server.on('request', middlewares)
  return `http://127.0.0.1:${port}`
}
