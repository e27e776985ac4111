/** The hook that opens a sealed value (building/sealed-values.md, *Sealing and opening*). */
import { useMemo } from 'react'
import { keepOpen } from '../client/retries.js'
import type { Sealer } from '../client/sealed/sealer.js'
import type { Sealed, SealedFile } from '../machine/sealed/references.js'
import { ExternalState, useExternalState } from './external-state.js'

/** The result of `useSealed`. While it is `loading`, `error` says why the last attempt has failed. */
export type OpenedValue<Value> =
  | { status: 'none' | 'loading' | 'error'; value?: undefined; url?: undefined; error?: Error }
  | { status: 'open'; value: Value; url?: string; error?: undefined }

/** Another attempt would fail in the same way. */
const FINAL_CODES = ['NOT_FOUND', 'CHECK_FAILED', 'BAD_INPUT']

/**
 * Opens a sealed value, which `parse` must check, or without `parse` a sealed file. A file also gets a
 * `url` for an image or a link. Components that appear together share one request.
 *
 * @example
 * const { value: contact } = useSealed(app, member?.contact, Contact.parse)
 * const { url } = useSealed(app, member?.photo)
 */
export function useSealed<Value = File>(
  app: Sealer,
  ...[sealed, parse]:
    | [sealed: Sealed<NoInfer<Value>> | null | undefined, parse: (value: unknown) => Value]
    | [sealed: SealedFile | null | undefined]
): OpenedValue<Value> {
  // biome-ignore lint/correctness/useExhaustiveDependencies: each render can have a new `parse`, which must not open the value again.
  return useExternalState(useMemo(() => openedState(app, sealed, parse), [app, sealed]))
}

export function openedState<Value>(
  app: Sealer,
  sealed: Sealed | null | undefined,
  parse?: (value: unknown) => Value,
): ExternalState<OpenedValue<Value>> {
  return new ExternalState<OpenedValue<Value>>({ status: sealed ? 'loading' : 'none' }, (publish, signal) => {
    async function open(): Promise<() => void> {
      try {
        if (!parse) {
          const file = await app.openFile(sealed as SealedFile)
          const url = URL.createObjectURL(file)
          publish({ status: 'open', value: file as Value, url })
          return () => URL.revokeObjectURL(url)
        }
        publish({ status: 'open', value: await app.open(sealed as Sealed<Value>, parse) })
      } catch (error) {
        if (!FINAL_CODES.includes(Object(error).code)) throw error
        publish({ status: 'error', error: error as Error })
      }
      return () => {}
    }

    if (sealed) void keepOpen(open, (error) => publish({ status: 'loading', error }), signal)
  })
}
