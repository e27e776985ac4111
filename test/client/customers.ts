/** Four signers behind proxies, and clients of customers who reach them through those. */
import type { MusigError } from '../../src/lib/base/errors.js'
import { Client, type ClientOptions } from '../../src/lib/client/client.js'
import { grantOwn, secretKeyOf, startUserCluster } from '../node/api/users/user-cluster.js'
import { LyingProxy } from '../node/lying-proxy.js'
import { webSocketFor } from './transport.js'

export type Shop = Awaited<ReturnType<typeof startShop>>

export async function startShop() {
  const cluster = await startUserCluster(4)
  const proxies = await Promise.all(cluster.addresses.map((address) => LyingProxy.start(address)))
  const clients: Client[] = []
  await cluster.run(grantOwn('ann'), ['set', 'ann:name', 'Ann'])
  return {
    ...cluster,
    proxies,
    /** Returns a client of Ann. */
    connect(user: Partial<ClientOptions['user']> = {}, token = user.fetchTicket ? undefined : cluster.tokens.page) {
      const [addresses, { manifest }] = [proxies.map(({ url }) => url), cluster]
      const client = new Client({
        addresses,
        manifest,
        token,
        webSocket: webSocketFor('user'),
        user: { secretKey: secretKeyOf('ann'), ...user },
      })
      clients.push(client)
      return client
    },
    countRequests: (start: string) =>
      proxies.flatMap(({ requests }) => requests).filter((one) => one.startsWith(start)).length,
    reset(): void {
      for (const client of clients.splice(0)) client.close()
      for (const proxy of proxies) proxy.reset()
    },
    stop(): Promise<void> {
      for (const proxy of proxies) proxy.close()
      return cluster.stop()
    },
  }
}

export const errorOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'no error',
    ({ code, definite, message }: MusigError) => `${code}${definite ? '' : ', maybe'}: ${message}`,
  )
