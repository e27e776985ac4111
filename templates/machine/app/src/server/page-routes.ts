/** Serves the page's files. */
import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import { buffer } from 'node:stream/consumers'
import { serveStatic } from '@hono/node-server/serve-static'
import { type Context, Hono } from 'hono'

/** `devServer` is the address of Vite during `npm run dev`. */
export function pageRoutes(devServer: string | undefined): Hono {
  const routes = new Hono()
  if (devServer) return routes.get('*', (c) => askDevServer(devServer, c))

  // An old script would call operations and indexes that an upgrade has removed. The name of an
  // asset changes with its content, so a browser may keep it, but must always ask for index.html.
  routes.get('*', async (c, next) => {
    await next()
    const isAsset = c.res.ok && c.req.path.startsWith('/assets/')
    c.header('cache-control', isAsset ? 'max-age=31536000, immutable' : 'no-store')
  })
  routes.get('*', serveStatic({ root: 'dist/page' }))
  const serveIndex = serveStatic({ path: 'dist/page/index.html' })
  return routes.get('*', (c, next) => (isRouteOfPage(c) ? serveIndex(c, next) : next()))
}

/** The page itself handles an address such as /bookings/7. A missing script or image must still get 404. */
function isRouteOfPage({ req }: Context): boolean {
  if (req.path.startsWith('/assets/')) return false
  return !/\.\w+$/.test(req.path) || (req.header('accept') ?? '').includes('text/html')
}

/**
 * Vite checks the header Host, so that another site cannot read the sources by pointing its own name at
 * this machine. `fetch` would replace that header.
 */
async function askDevServer(devServer: string, { req }: Context): Promise<Response> {
  const { pathname, search } = new URL(req.url)
  const { cookie: _cookie, ...headers } = req.header()
  const [answer] = (await once(get(devServer + pathname + search, { headers }), 'response')) as [IncomingMessage]
  const { connection: _connection, 'transfer-encoding': _encoding, ...answerHeaders } = answer.headers
  const body = await buffer(answer)
  return new Response(body.length > 0 ? body : null, {
    status: answer.statusCode ?? 502,
    headers: answerHeaders as Record<string, string>,
  })
}
