/** Plain HTTP requests to the nodes of a local cluster, which need its token. */
import { join } from 'node:path'
import { readToken } from '../../../src/lib/client/platform/cluster-file.js'

export function tokenHeader(home: string, cluster = 'default'): { authorization: string } {
  return { authorization: `Bearer ${readToken(join(home, 'clusters', cluster, 'token'))}` }
}

export function fetchWithToken(home: string, url: string | URL, cluster = 'default'): Promise<Response> {
  return fetch(url, { headers: tokenHeader(home, cluster) })
}
