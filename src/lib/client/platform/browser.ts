/** The platform of a client in a web page or a web worker. */

import { noble, nobleEd25519 } from '../../base/bls/noble-backend.js'
import { MusigError } from '../../base/errors.js'
import { chunksOf, createAgents, fetchFromNode, headersOf, send, UNEXPLAINED } from './browser-http.js'
import { openCallConnection, openSocket } from './browser-websocket.js'
import type { Platform } from './platform.js'

export const platform: Platform = {
  createAgents,
  send,
  openSocket,
  openCallConnection,
  async openResponse({ url, token }, signal) {
    // Through its cache, a browser would hold a request back while another one has the same URL.
    const init = { signal, cache: 'no-store' as const }
    const response = await fetchFromNode(url, token, init).catch(() => Promise.reject(new Error(UNEXPLAINED)))
    return { status: response.status, headers: headersOf(response), body: chunksOf(response) }
  },
  readsNeedToken: true,
  watchCluster(file) {
    throw new MusigError('BAD_INPUT', `a web page cannot read ${file}; give the options “addresses” and “manifest”`)
  },
  readExport: undefined,
  ed25519: nobleEd25519,
  loadCrypto: async () => ({ bls: noble, ed25519: nobleEd25519 }),
  defer: (task) => void setTimeout(task),
  setBackgroundTimeout: (task, delayMs) => setTimeout(task, delayMs),
  allowManyListeners() {},
  warn: (message) => console.warn(`MusigWarning: ${message}`),
}
