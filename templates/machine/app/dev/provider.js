/** An OpenID Connect provider for development. It accepts any name with any password. */
import { once } from 'node:events'
import Provider from 'oidc-provider'

/**
 * Starts the provider with a client for each shop, and returns the environment variables with which
 * a shop's login server reaches it.
 *
 * @param {number} port
 * @param {{ name: string, origin: string }[]} shops
 */
export async function startProvider(port, shops) {
  const url = `http://localhost:${port}`
  const secret = 'only for development'
  const provider = new Provider(url, {
    clients: shops.map(({ name, origin }) => ({
      client_id: name,
      client_secret: secret,
      redirect_uris: [`${origin}/callback`],
    })),
    claims: { openid: ['sub'], profile: ['name'] },
    // This puts the name into the ID token, as most providers do.
    conformIdTokenClaims: false,
    cookies: { keys: [secret] },
    findAccount: (_context, accountId) => ({ accountId, claims: () => ({ sub: accountId, name: accountId }) }),
    ttl: { AccessToken: 600, Grant: 86_400, IdToken: 600, Interaction: 600, Session: 86_400 },
  })
  // The provider's forms would otherwise load a font from another site.
  provider.use((context, next) => {
    context.set('content-security-policy', "style-src 'unsafe-inline'")
    return next()
  })
  const server = provider.listen(port, '127.0.0.1')
  await once(server, 'listening')
  /** @param {string} shop */
  const settingsOf = (shop) => ({ OIDC_ISSUER: url, OIDC_CLIENT_ID: shop, OIDC_CLIENT_SECRET: secret })
  return { server, settingsOf }
}
