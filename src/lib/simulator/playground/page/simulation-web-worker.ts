/**
 * The web worker of the play page. It runs the simulation and handles the page's requests in order.
 */

import { RecordedRun, type Recording } from '../recording-player.js'
import { Player, type PlayerResponse, type Request } from '../simulation-player.js'

/** The worker's reply to a request. Replies arrive in the order of the requests. */
export type Reply = { response: PlayerResponse } | { error: string }

/** If the page contains a recording, it sends this message to the worker first. */
export interface Show {
  readonly type: 'show'
  readonly recording: Recording
}

let player: Pick<Player, 'handle'> = new Player()

addEventListener('message', ({ data }: MessageEvent<Request | Show>) => {
  if (data.type === 'show') {
    player = new RecordedRun(data.recording)
    return
  }
  let reply: Reply
  try {
    reply = { response: player.handle(data) }
  } catch (error) {
    reply = { error: error instanceof Error ? error.message : String(error) }
  }
  postMessage(reply)
})
