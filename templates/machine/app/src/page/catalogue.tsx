import { useSubmit } from 'musig-paxos/app/react'
import { useRef, useState } from 'react'
import { MAX_TIME_MS } from '../machine/tables.js'
import { usesOfBook } from '../machine/uses.js'
import { type Client, type LiveMember, newId } from './client.js'
import { dayOf, formatShop, startOf } from './format.js'
import { PagingButtons } from './paging.js'
import { SearchField } from './search-field.js'
import { Button, Card, Feedback } from './ui.js'
import { useItems } from './use-items.js'

const tomorrow = () => dayOf(startOf(dayOf(Date.now()), 1))

export function Catalogue({ app, member }: { app: Client; member: LiveMember }) {
  const [search, setSearch] = useState('')
  const [from, setFrom] = useState(tomorrow)
  const [until, setUntil] = useState(tomorrow)
  const { items, list, paging } = useItems(app, search)
  const book = useSubmit(app, 'book')
  const openBooking = useRef<{ item: string; ref: string }>(undefined)
  const today = dayOf(Date.now())
  const period = { fromMs: startOf(from), toMs: startOf(until, 1) }
  const isValid = period.fromMs >= startOf(today) && period.fromMs < period.toMs && period.toMs <= MAX_TIME_MS

  async function bookItem(item: string) {
    // With a new id, a second click on the same item would be another input, and so another booking.
    if (openBooking.current?.item !== item) openBooking.current = { item, ref: newId() }
    const input = { ...openBooking.current, ...period }
    const uses = usesOfBook({ ...input, member: app.account, contact: member.row?.contact })
    if (await book.submit(input, member.status === 'live' ? { uses } : {})) openBooking.current = undefined
  }

  return (
    <Card title="Catalogue" data={list}>
      <div className="fields">
        <SearchField onSearch={setSearch} />
        <DayField label="From" day={from} min={today} onChange={setFrom} />
        <DayField label="Until" day={until} min={from} onChange={setUntil} />
      </div>
      {!isValid && <p className="notice">Choose the first and the last day of your booking, from today on.</p>}
      {/* With another key, another page or search opens at its first row. */}
      <ul className="items" key={`${search} ${paging.range.after}`}>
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
      {list.status === 'live' && items.length === 0 && (
        <p className="detail">{paging.isFirst ? 'No item matches your search.' : 'There are no further items.'}</p>
      )}
      <PagingButtons list={list} paging={paging} />
      <Feedback of={book} success="Your booking is confirmed." />
    </Card>
  )
}

type DayFieldProps = { label: string; day: string; min: string; onChange: (day: string) => void }

function DayField({ label, day, min, onChange }: DayFieldProps) {
  return (
    <label>
      {label}
      <input type="date" value={day} min={min} onChange={(event) => onChange(event.target.value)} />
    </label>
  )
}
