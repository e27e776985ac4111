/** Serves the page's files. */
import { serveStatic } from '@hono/node-server/serve-static'
import { Hono } from 'hono'
import { proxy } from 'hono/proxy'

/** `devServer` is the address of Vite during `npm run dev`. */
export function pageRoutes(devServer: string | undefined): Hono {
  const routes = new Hono()
  if (devServer)
    return routes.get('*', (c) => {
      const { pathname, search } = new URL(c.req.url)
      return proxy(devServer + pathname + search, { headers: { accept: c.req.header('accept') } })
    })

  // An old script would call operations and indexes that an upgrade has removed. The name of an
  // asset changes with its content, so a browser may keep it, but must always ask for index.html.
  routes.get('*', async (c, next) => {
    await next()
    const isAsset = c.res.ok && c.req.path.startsWith('/assets/')
    c.header('cache-control', isAsset ? 'max-age=31536000, immutable' : 'no-store')
  })
  return routes.get('*', serveStatic({ root: 'dist/page' }))
}
