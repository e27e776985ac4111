import { useState, useTransition } from 'react'
import { Button } from './ui.js'

/** Downloads a file that `musig verify proof` checks offline. */
export function ProofButton({ fileName, prove }: { fileName: string; prove: () => Promise<object> }) {
  const [isBusy, startTransition] = useTransition()
  const [error, setError] = useState<Error>()

  async function download() {
    setError(undefined)
    const href = `data:application/json,${encodeURIComponent(JSON.stringify(await prove()))}`
    Object.assign(document.createElement('a'), { href, download: fileName }).click()
  }

  return (
    <>
      <Button disabled={isBusy} onClick={() => startTransition(() => download().catch(setError))}>
        Get proof
      </Button>
      {error && (
        <p role="alert" className="notice">
          Error: {error.message}
        </p>
      )}
    </>
  )
}
