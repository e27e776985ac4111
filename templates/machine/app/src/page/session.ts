/** The customer's session in this browser, which can be ended while the shop's server or the signers are down. */
import { signOutPage } from 'musig-paxos/app/client'
import { useReducer } from 'react'

const IS_SECURE = location.protocol === 'https:'
/** Without this cookie, src/server/cookies.ts refuses the session. */
const COOKIE = `${IS_SECURE ? '__Host-' : ''}signed-in${location.port}`

export function useSession(): { hasSession: boolean; signOut: () => void } {
  const [, render] = useReducer((count: number) => count + 1, 0)

  function signOut(): void {
    // biome-ignore lint/suspicious/noDocumentCookie: some of the supported browsers have no cookieStore.
    document.cookie = `${COOKIE}=; Max-Age=0; Path=/${IS_SECURE ? '; Secure' : ''}`
    void signOutPage()
    // The other cookie is useless now, but it contains the customer's name.
    fetch('/logout', { method: 'POST', body: new URLSearchParams(), keepalive: true }).catch(console.warn)
    render()
  }

  return { hasSession: document.cookie.split('; ').some((cookie) => cookie.startsWith(`${COOKIE}=`)), signOut }
}
