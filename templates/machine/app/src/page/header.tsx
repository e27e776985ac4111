import { useEffect, useState } from 'react'
import { formatShop } from './format.js'

export function Header({ isSignedIn }: { isSignedIn: boolean }) {
  const [names, setNames] = useState<{ shop: string; customer?: string }>()
  useEffect(() => {
    fetch('/names')
      .then((response) => response.json())
      .then(setNames, console.error)
  }, [])

  return (
    <header className="masthead">
      <div className="brand">
        <h1>Library of things</h1>
        <p className="detail">{names && formatShop(names.shop)}</p>
      </div>
      {isSignedIn && (
        <form name="sign-out" method="post" action="/logout" className="actions">
          <strong>{names?.customer}</strong>
          <button type="submit">Sign out</button>
        </form>
      )}
    </header>
  )
}
