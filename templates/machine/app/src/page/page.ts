/** A customer's page. It talks to the signers directly, and verifies what they say. */
import type { Outcome } from 'musig-paxos/app'
import { connectPage, type PageClient } from 'musig-paxos/app/client'
import type { Bookings } from '../machine/machine.js'

const DAY_MS = 86_400_000

const element = <T extends HTMLElement>(id: string) => document.getElementById(id) as T
const input = element<HTMLInputElement>
const show = (id: string, ...content: (Node | string)[]) => element(id).replaceChildren(...content)
const showError = (error: Error) => show('status', `Error: ${error.message}`)
const dayOf = (timeMs: number) => new Date(timeMs).toISOString().slice(0, 10)
const live = { timeoutMs: 30_000, warning: showError, recovered: () => show('status') }

function showSignedIn(isSignedIn: boolean): void {
  element('signed-in').hidden = !isSignedIn
  element('signed-out').hidden = isSignedIn
}

function tableRow(...cells: (Node | string)[]): HTMLElement {
  const row = document.createElement('tr')
  for (const cell of cells) row.insertCell().append(cell)
  return row
}

function button(label: string, submit: () => Promise<Outcome<unknown>>): HTMLElement {
  async function onclick(): Promise<void> {
    show('status', 'Sending…')
    const outcome = await submit()
    show('status', outcome.ok ? 'Done.' : `Refused: ${outcome.message}.`)
  }
  return Object.assign(document.createElement('button'), {
    textContent: label,
    onclick: () => onclick().catch(showError),
  })
}

function watchItems(app: PageClient<Bookings>): Promise<() => void> {
  const text = input('search').value
  const startsWith = [...(text.toLowerCase().match(/[\p{L}\p{N}]+/u)?.[0] ?? '')].slice(0, 16).join('')
  const book = (item: string) =>
    app.submit('book', {
      ref: Date.now().toString(36),
      item,
      fromMs: input('from').valueAsNumber || 0,
      toMs: input('until').valueAsNumber + DAY_MS || 0,
    })
  return app.watchList(
    'item.search',
    ['public'],
    ({ rows, next }) => {
      if (input('search').value !== text) return
      // The index has an entry for each word of a title.
      const found = [...new Map(rows.map((item) => [item.id, item])).values()]
      show(
        'items',
        ...found.map(({ id, title, shop }) =>
          tableRow(
            title,
            shop,
            button('Book', () => book(id)),
          ),
        ),
      )
      element('more-items').hidden = next === null
    },
    { ...live, startsWith, limit: 30 },
  )
}

function watchBookings(app: PageClient<Bookings>): Promise<() => void> {
  return app.watchList(
    'booking.latest',
    [app.account],
    ({ rows: bookings, next }) => {
      const rows = bookings.map(({ ref, title, fromMs, toMs, status }) => {
        const action = status === 'booked' ? button('Cancel', () => app.submit('cancel', { ref })) : ''
        return tableRow(title, dayOf(fromMs), dayOf(toMs - 1), status, action)
      })
      show('bookings', ...rows)
      element('more-bookings').hidden = next === null
    },
    { ...live, limit: 50 },
  )
}

function watchFees(app: PageClient<Bookings>): Promise<() => void> {
  const showFees = (cents = 0) => show('fees', cents > 0 ? `You owe €${(cents / 100).toFixed(2)} in late fees.` : '')
  return app.watch('member', [app.account], (member) => showFees(member?.feesOwed), live)
}

async function start(): Promise<void> {
  const app = await connectPage<Bookings>({
    onSignedOut() {
      app?.close()
      showSignedIn(false)
      // Whoever has this device now must not find the customer's rows in the page.
      for (const id of ['signed-in', 'status']) show(id)
    },
  })
  showSignedIn(app !== undefined)
  if (!app) return
  show('account', app.account)
  input('from').value = input('until').value = dayOf(Date.now() + DAY_MS)
  let search = watchItems(app).catch(showError)
  let pause: number | undefined
  input('search').oninput = () => {
    clearTimeout(pause)
    pause = setTimeout(() => {
      search.then((stop) => stop?.())
      search = watchItems(app).catch(showError)
    }, 200)
  }
  await Promise.all([watchBookings(app), watchFees(app)])
}

start().catch(showError)
