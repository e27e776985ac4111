/** The hook that connects a page (building/pages.md, *Connecting*). */
import { useState } from 'react'
import { type ConnectPageOptions, connectPage, type PageClient } from '../client/connect-page.js'
import { keepOpen } from '../client/retries.js'
import type { Discloser } from '../client/sealed/sealer.js'
import type { App } from '../machine/define-app.js'
import { ExternalState, useExternalState } from './external-state.js'

/** The result of `useConnection`. `error` says why the latest attempt to connect has failed. */
export type Connection<A extends App, Client = PageClient<A>> =
  | { status: 'loading'; app?: undefined; error?: Error }
  | { status: 'signed-out'; app?: undefined; error?: undefined }
  | { status: 'signed-in'; app: Client; error?: undefined }

type OwnConnection<A extends App> = Connection<A, PageClient<A> & Discloser>

/**
 * Calls `connectPage` until it gets an answer, and closes the client when the component unmounts or the
 * device is signed out. Call it once, near the root of the page. Only the first options count.
 *
 * @example
 * const { status, app } = useConnection<Shop>({ dataVersion: 1 })
 */
export function useConnection<A extends App>(options: ConnectPageOptions<A>): Connection<A, PageClient<A> & Discloser> {
  // Unlike a memo, state survives a hot reload, and with it the client and all components below.
  const [connection] = useState(() => connectionState<A>(options))
  return useExternalState(connection)
}

function connectionState<A extends App>(options: ConnectPageOptions<A>): ExternalState<OwnConnection<A>> {
  return new ExternalState<OwnConnection<A>>({ status: 'loading' }, (publish, signal) => {
    async function connect(): Promise<() => void> {
      const app = await connectPage<A>({
        ...options,
        onSignedOut() {
          publish({ status: 'signed-out' })
          app?.close()
          options?.onSignedOut?.()
        },
      })
      publish(app ? { status: 'signed-in', app } : { status: 'signed-out' })
      return () => app?.close()
    }
    void keepOpen(connect, (error) => publish({ status: 'loading', error }), signal)
  })
}
