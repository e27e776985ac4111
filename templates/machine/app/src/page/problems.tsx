/** Tells the customer about an error in one plain sentence. The details go to the browser's console. */
import { createContext, type ReactNode, useContext, useEffect, useState } from 'react'

/** An error whose message is written for customers. */
export class CustomerError extends Error {}

const UNAVAILABLE = 'We cannot reach the service right now.'
const SENTENCES: Record<string, string> = {
  UNREACHABLE: UNAVAILABLE,
  NO_QUORUM: UNAVAILABLE,
  TIMED_OUT: UNAVAILABLE,
  BUSY: 'The service is very busy right now.',
  NOT_FOUND: 'This is not available any more.',
  CHECK_FAILED: 'We could not verify the answer of the service.',
  UNSUPPORTED: 'This page does not work here, but a newer browser may help.',
}
export const UNEXPECTED = 'Something has gone wrong on our side.'

/** A connection that is back within this time is not worth a banner. */
const BANNER_DELAY_MS = 1_500

export const codeOf = (error: Error | undefined): string => Object(error).code ?? ''

export function sentenceFor(error: Error): string {
  return error instanceof CustomerError ? error.message : (SENTENCES[codeOf(error)] ?? UNEXPECTED)
}

export function useLogged(details: object | undefined): void {
  useEffect(() => {
    if (details) console.warn(details)
  }, [details])
}

/** Shows an error in its place, for as long as there is one. */
export function Problem({ error }: { error: Error | undefined }) {
  useLogged(error)
  return (
    <p role="alert" className="notice">
      {error && sentenceFor(error)}
    </p>
  )
}

const SetSentences = createContext((_update: (sentences: string[]) => string[]) => {})

/** An outage hits all sections at once, so they share one banner above them. */
export function WithBanner({ children }: { children: ReactNode }) {
  const [sentences, setSentences] = useState<string[]>([])
  return (
    <SetSentences value={setSentences}>
      <p role="alert" className="banner">
        {sentences[0]}
      </p>
      {children}
    </SetSentences>
  )
}

/** Shows an error in the banner, for as long as there is one. */
export function useBanner(error: Error | undefined): void {
  const setSentences = useContext(SetSentences)
  const sentence = error && sentenceFor(error)
  useLogged(error)
  useEffect(() => {
    if (!sentence) return
    let isShown = false
    const timer = setTimeout(() => {
      isShown = true
      setSentences((all) => [...all, sentence])
    }, BANNER_DELAY_MS)
    return () => {
      clearTimeout(timer)
      if (isShown) setSentences((all) => all.toSpliced(all.indexOf(sentence), 1))
    }
  }, [sentence, setSentences])
}
