import { useEffect, useState } from 'react'

const PAUSE_MS = 200

/** Reports the text when the customer pauses. */
export function SearchField({ onSearch }: { onSearch: (text: string) => void }) {
  const [text, setText] = useState('')
  useEffect(() => {
    const timer = setTimeout(() => onSearch(text), PAUSE_MS)
    return () => clearTimeout(timer)
  }, [text, onSearch])

  return (
    <label className="wide">
      Search
      <input
        type="search"
        placeholder="Drill, ladder…"
        value={text}
        onChange={(event) => setText(event.target.value)}
      />
    </label>
  )
}
