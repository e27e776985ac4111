/** Downloads a state export from the first node that provides one. */
import type { IncomingMessage } from 'node:http'
import { MusigError, reasonOf } from '../../base/errors.js'
import { API_LIMITS } from '../api/request-validation.js'
import type { ExportedState } from '../execution/state-export-format.js'
import { readExport } from '../execution/state-export-reader.js'
import type { NodeConnections, NodeRef } from './node-connections.js'

/** A state machine may take a minute for its snapshot, after the calls that are before it. */
const FIRST_BYTE_MS = 120_000

interface DownloadOptions {
  from?: NodeRef | undefined
  timeoutMs?: number | undefined
  signal?: AbortSignal | undefined
}

/** Implements `Client.exportState`. */
export async function downloadState(
  nodes: NodeConnections,
  { from, timeoutMs = FIRST_BYTE_MS, signal }: DownloadOptions,
): Promise<ExportedState> {
  const request = { path: '/api/state', order: nodes.order(from), timeoutMs, ...(signal && { signal }) }
  const response = (await nodes
    .request({ ...request, method: 'GET', isDownload: true, tryOthersIfNotFound: true })
    .catch((error: unknown) => {
      if (!(error instanceof MusigError) || error.code !== 'NOT_FOUND') throw error
      const nodesRun = from === undefined ? 'the signers run' : 'this node runs'
      throw new MusigError('UNSUPPORTED', `${nodesRun} a release that cannot export its state; upgrade one node`)
    })) as IncomingMessage
  response.setTimeout(API_LIMITS.exportStallMs, () =>
    response.destroy(new Error(`no data for ${API_LIMITS.exportStallMs} ms`)),
  )
  return readExport(chunksOf(response), 'the node’s export')
}

async function* chunksOf(response: IncomingMessage): AsyncGenerator<Uint8Array> {
  try {
    yield* response
  } catch (error) {
    throw new MusigError(
      'UNREACHABLE',
      `the connection was lost during the export (${reasonOf(error)}); try again, or export from another node`,
      { cause: error },
    )
  }
}
