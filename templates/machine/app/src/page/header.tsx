import { useEffect, useState } from 'react'
import { formatShop } from './format.js'

type Names = { shop?: string; customer?: string; isDeleted?: boolean }

/** Asks the shop's server about the visitor once the page is connected, and again after a sign-out. */
export function useNames(status: string): Names {
  const [names, setNames] = useState<Names>({})
  useEffect(() => {
    if (status === 'loading') return
    // The server reports a deletion only for a short time.
    fetch('/names')
      .then((response) => response.json())
      .then((latest: Names) => setNames((earlier) => ({ ...earlier, ...latest })), console.warn)
  }, [status])
  return names
}

export function Header({ names, onSignOut }: { names: Names; onSignOut: (() => void) | undefined }) {
  return (
    <header className="masthead">
      <div className="brand">
        <h1>Library of things</h1>
        <p className="detail">{names.shop && formatShop(names.shop)}</p>
      </div>
      {onSignOut && (
        <div className="actions">
          <strong>{names.customer}</strong>
          <button type="button" onClick={onSignOut}>
            Sign out
          </button>
        </div>
      )}
    </header>
  )
}
