/** Signs customers in at a shop's OpenID Connect provider. */
import * as oidc from 'openid-client'

export interface ProviderSettings {
  url: URL
  clientId: string
  clientSecret: string
  /** Where the provider sends the customer after the sign-in. */
  callbackUrl: string
  /** Whether to sign customers in without knowing when they typed their password. */
  ignoresAuthTime: boolean
}

/** The secrets of a sign-in that has been started. */
export type Challenge = { verifier: string; state: string }

export type Provider = Awaited<ReturnType<typeof connectProvider>>

/** How long a customer has for a sign-in. */
export const SIGN_IN_SECONDS = 600

/** A customer's name must fit into the session's cookie. */
const MAX_NAME_LENGTH = 100

export function newChallenge(): Challenge {
  return { verifier: oidc.randomPKCECodeVerifier(), state: oidc.randomState() }
}

export async function connectProvider({ url, clientId, clientSecret, callbackUrl, ignoresAuthTime }: ProviderSettings) {
  const options = { execute: url.hostname === 'localhost' ? [oidc.allowInsecureRequests] : [] }
  // Providers accept the secret in a header or in the body, and many only in the way that was registered.
  const byHeader = await oidc.discovery(url, clientId, undefined, secretInHeader(clientSecret), options)
  const byBody = await oidc.discovery(url, clientId, undefined, oidc.ClientSecretPost(clientSecret), options)
  const methods = byHeader.serverMetadata().token_endpoint_auth_methods_supported ?? ['client_secret_basic']
  let usual = methods.includes('client_secret_basic') ? byHeader : byBody

  async function redeemCode(search: string, { verifier, state }: Challenge) {
    const checks = { pkceCodeVerifier: verifier, expectedState: state }
    const allChecks = ignoresAuthTime ? checks : { ...checks, maxAge: SIGN_IN_SECONDS }
    const first = usual
    try {
      return await oidc.authorizationCodeGrant(first, new URL(search, callbackUrl), allChecks)
    } catch (error) {
      if (!isSecretRefused(error)) throw error
      // The refusal may have used up the code, so the next sign-in begins with the other way in any case.
      usual = first === byHeader ? byBody : byHeader
      return oidc.authorizationCodeGrant(usual, new URL(search, callbackUrl), allChecks)
    }
  }

  return {
    /** Returns the address at which the customer signs in. */
    async signInUrl({ verifier, state }: Challenge): Promise<URL> {
      return oidc.buildAuthorizationUrl(usual, {
        redirect_uri: callbackUrl,
        scope: 'openid profile',
        state,
        code_challenge: await oidc.calculatePKCECodeChallenge(verifier),
        code_challenge_method: 'S256',
        // A lost device still has its session at the provider, so ask for the password again.
        prompt: 'login',
        max_age: `${SIGN_IN_SECONDS}`,
      })
    },

    /** Checks the query of the callback. Returns who has signed in, or logs why nobody has. */
    async verify(search: string, challenge: Challenge) {
      try {
        const claims = (await redeemCode(search, challenge)).claims()
        if (!claims) throw new Error('the provider has sent no ID token')
        // The visitor can remove `prompt` from the URL, so only the provider knows when they typed the
        // password. Its time has whole seconds.
        const typedAtMs = ignoresAuthTime ? Date.now() : 1000 * Number(claims.auth_time) + 999
        const name = String(claims['name'] ?? claims['preferred_username'] ?? '').slice(0, MAX_NAME_LENGTH)
        return { issuer: claims.iss, id: claims.sub, name, signedInAtMs: Math.min(Date.now(), typedAtMs) }
      } catch (error) {
        console.warn(`A sign-in has failed: ${describe(error)}`)
        return undefined
      }
    },
  }
}

/** Unlike `oidc.ClientSecretBasic`, this does not escape `-`, `.` and `_`, which some providers do not decode. */
function secretInHeader(secret: string): oidc.ClientAuth {
  return (_server, { client_id }, _body, headers) =>
    headers.set('authorization', `Basic ${btoa(`${encodeURIComponent(client_id)}:${encodeURIComponent(secret)}`)}`)
}

function isSecretRefused(error: unknown): boolean {
  if (error instanceof oidc.ResponseBodyError) return error.status === 401 || error.error !== 'invalid_grant'
  return error instanceof oidc.WWWAuthenticateChallengeError
}

/** The text is quoted, because a visitor can put anything into the callback's query. It has no token. */
function describe(error: unknown): string {
  const { message, cause, error: code, error_description: description, status } = Object(error)
  const reason = [message, cause instanceof Error && cause.message, status, code, description]
    .filter(Boolean)
    .join(': ')
  const advice = reason.includes('auth_time') ? '; see OIDC_AUTH_TIME in the README' : ''
  return JSON.stringify(reason.slice(0, 500)) + advice
}
