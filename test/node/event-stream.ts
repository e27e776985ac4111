/** Reads Server-Sent Events as an `EventSource` does, for tests. */
import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import { until } from '../until.js'

/** An event, with the id that a browser would send after it. */
export interface ReceivedEvent {
  type: string
  id: string
  data: Record<string, unknown>
}

/** Opens a stream, and collects its events until `response` is destroyed. */
export async function openEvents(url: URL | string, headers: Record<string, string> = {}) {
  const [response] = (await once(get(url, { headers, agent: false }), 'response')) as [IncomingMessage]
  const stream = {
    response,
    events: [] as ReceivedEvent[],
    pings: 0,
    isEnded: false,
    transactions: () => stream.events.filter(({ type }) => type === 'message'),
    txIds: () => stream.transactions().map(({ data }) => data.txId),
    /** Waits for this many transactions, and returns the ids of all that have arrived. */
    async awaitTxIds(count: number) {
      await until(`${count} transactions have arrived`, () => stream.transactions().length >= count, 60_000, 5)
      return stream.txIds()
    },
  }
  let [rest, id] = ['', '']
  response.setEncoding('utf8').on('data', (chunk: string) => {
    const blocks = (rest + chunk).split('\n\n')
    rest = blocks.pop() ?? ''
    for (const block of blocks) {
      const fields = new Map([...block.matchAll(/^(\w*): (.*)$/gm)].map(([, name, value]) => [name, value]))
      const data = fields.get('data')
      id = fields.get('id') ?? id
      if (data === undefined) stream.pings++
      else stream.events.push({ type: fields.get('event') ?? 'message', id, data: JSON.parse(data) })
    }
  })
  response.on('error', () => {}).on('close', () => Object.assign(stream, { isEnded: true }))
  return stream
}
