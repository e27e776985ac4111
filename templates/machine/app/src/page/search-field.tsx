import { useEffect, useState } from 'react'

const PAUSE_MS = 200

/** Reports the first word, in the form that the index `item.search` has, when the customer pauses. */
export function SearchField({ onSearch }: { onSearch: (word: string) => void }) {
  const [text, setText] = useState('')
  useEffect(() => {
    const [word = ''] = text.toLowerCase().match(/[\p{L}\p{N}]{1,16}/u) ?? []
    const timer = setTimeout(() => onSearch(word), PAUSE_MS)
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
