import { useList, useSubmit } from 'musig-paxos/app/react'
import { useRef, useState } from 'react'
import { MAX_TIME_MS } from '../machine/tables.js'
import { usesOfBook } from '../machine/uses.js'
import { type Client, type LiveMember, newId } from './client.js'
import { DAY_MS, formatShop } from './format.js'
import { SearchField } from './search-field.js'
import { Button, Card, Feedback } from './ui.js'

const tomorrow = () => new Date(Date.now() + DAY_MS).toISOString().slice(0, 10)

export function Catalogue({ app, member }: { app: Client; member: LiveMember }) {
  const [word, setWord] = useState('')
  const [from, setFrom] = useState(tomorrow)
  const [until, setUntil] = useState(tomorrow)
  const found = useList(app, 'item.search', ['public'], { startsWith: word, limit: 30 })
  const book = useSubmit(app, 'book')
  const openBooking = useRef<{ item: string; ref: string }>(undefined)
  // The index has an entry for each word of a title.
  const items = [...new Map(found.rows.map((item) => [item.id, item])).values()]
  const period = { fromMs: Date.parse(from), toMs: Date.parse(until) + DAY_MS }
  const isValid = period.fromMs >= 0 && period.fromMs < period.toMs && period.toMs <= MAX_TIME_MS

  async function bookItem(item: string) {
    // With a new id, a second click on the same item would be another input, and so another booking.
    if (openBooking.current?.item !== item) openBooking.current = { item, ref: newId() }
    const input = { ...openBooking.current, ...period }
    const uses = usesOfBook({ ...input, member: app.account, contact: member.row?.contact })
    if (await book.submit(input, member.status === 'live' ? { uses } : {})) openBooking.current = undefined
  }

  return (
    <Card title="Catalogue" data={found}>
      <div className="fields">
        <SearchField onSearch={setWord} />
        <DayField label="From" day={from} onChange={setFrom} />
        <DayField label="Until" day={until} onChange={setUntil} />
      </div>
      {!isValid && <p className="notice">Choose the first and the last day of your booking.</p>}
      <ul>
        {items.map(({ id, title, shop }) => (
          <li key={id}>
            <div>
              <h3>{title}</h3>
              <p className="detail">{formatShop(shop)}</p>
            </div>
            <Button className="primary" disabled={!isValid || book.status === 'sending'} onClick={() => bookItem(id)}>
              Book
            </Button>
          </li>
        ))}
      </ul>
      {found.status === 'live' && items.length === 0 && <p className="detail">No item matches your search.</p>}
      {found.next !== null && <p className="detail">There are more items; type to narrow the search.</p>}
      <Feedback of={book} success="Your booking is confirmed." />
    </Card>
  )
}

function DayField({ label, day, onChange }: { label: string; day: string; onChange: (day: string) => void }) {
  return (
    <label>
      {label}
      <input type="date" value={day} onChange={(event) => onChange(event.target.value)} />
    </label>
  )
}
