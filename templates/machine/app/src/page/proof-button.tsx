import { useState, useTransition } from 'react'
import { Problem } from './problems.js'
import { Button, useIsOld } from './ui.js'

/** Downloads a file that `musig verify proof` checks offline. */
export function ProofButton({ fileName, prove }: { fileName: string; prove: () => Promise<object> }) {
  const [isBusy, startTransition] = useTransition()
  const [error, setError] = useState<Error>()
  const isOld = useIsOld(error)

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
      {error && !isOld && <Problem error={error} />}
    </>
  )
}
