/**
 * Limits the requests in flight for each key. The readers of one slow key would otherwise take all
 * connections to a node, and every other call would wait for that key.
 */
import { getOrAdd } from '../../base/collections.js'
import { overdueError } from '../connections/deadline.js'

const MAX_REQUESTS_PER_KEY = 8

type Send<Reply> = (key: string, timeoutMs: number) => Promise<Reply>

interface KeyRequests<Reply> {
  inFlight: number
  /** The reads that will share the next request, with their deadlines. None may use an earlier one (READ-32). */
  waiting: Map<(reply: Promise<Reply>) => void, number>
}

export function limitRequestsPerKey<Reply>(send: Send<Reply>): Send<Reply> {
  const byKey = new Map<string, KeyRequests<Reply>>()
  const start = (key: string, timeoutMs: number, requests: KeyRequests<Reply>): Promise<Reply> => {
    const onEnd = () => {
      const { waiting } = requests
      if (--requests.inFlight === 0 && waiting.size === 0) byKey.delete(key)
      if (waiting.size === 0) return
      const deadline = [...waiting.values()].reduce((latest, one) => Math.max(latest, one))
      const next = start(key, Math.max(1, deadline - performance.now()), requests)
      for (const follow of waiting.keys()) follow(next)
      waiting.clear()
    }
    requests.inFlight++
    const reply = send(key, timeoutMs)
    reply.then(onEnd, onEnd)
    return reply
  }
  return (key, timeoutMs) => {
    const requests = getOrAdd(byKey, key, (): KeyRequests<Reply> => ({ inFlight: 0, waiting: new Map() }))
    if (requests.inFlight < MAX_REQUESTS_PER_KEY) return start(key, timeoutMs, requests)
    return new Promise((resolve, reject) => {
      const follow = (reply: Promise<Reply>) => void reply.then(resolve, reject).then(() => clearTimeout(timer))
      const timer = setTimeout(() => {
        requests.waiting.delete(follow)
        reject(overdueError(timeoutMs))
      }, timeoutMs)
      requests.waiting.set(follow, performance.now() + timeoutMs)
    })
  }
}
