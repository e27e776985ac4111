/** Splits a state machine's diagnostic output into lines, and forwards them at a limited rate. */

/** The maximum number of lines forwarded per WINDOW_MS, and their maximum length. */
const MAX_LINES = 100
const WINDOW_MS = 5_000
const MAX_CHARACTERS = 500
/** How many of the last lines are searched for an error. */
const LAST_LINES = 10
/** A line of the native stack trace that follows a fatal error of V8. */
const NATIVE_FRAME = /^ ?\d+: 0x[0-9a-f]+/

const describeOmitted = (lines: number) => `(${lines} more lines were omitted)`

export class MachineOutput {
  #line = ''
  #recent: string[] = []
  #window = { since: 0, lines: 0, dropped: 0 }
  #recording: { lines: string[]; dropped: number; isForwarded: boolean } | undefined

  constructor(private readonly forward: (line: string) => void) {}

  write(text: string): void {
    const lines = (this.#line + text).split('\n')
    this.#line = (lines.pop() ?? '').slice(0, MAX_CHARACTERS)
    // The sandbox charges only a few steps for a short line, so this loop must stay cheap.
    const now = performance.now()
    for (const line of lines) {
      const words = line.trimEnd().slice(0, MAX_CHARACTERS)
      if (words === '') continue
      if (!NATIVE_FRAME.test(words)) this.#recent.push(words.trim())
      if (this.#recording?.isForwarded !== false) this.#forwardWithinLimit(words, now)
      this.#addToRecording(line.length > MAX_CHARACTERS ? `${words.slice(0, -1)}…` : words)
    }
    this.#recent = this.#recent.slice(-LAST_LINES)
  }

  /** Ends an unfinished line. */
  flush(): void {
    this.write('\n')
  }

  /** Copies the first lines from now on, whatever the rate. The returned function ends that. */
  record({ isForwarded = true }: { isForwarded?: boolean } = {}): () => string[] {
    this.flush()
    const recording = { lines: [], dropped: 0, isForwarded }
    this.#recording = recording
    return () => {
      this.flush()
      this.#recording = undefined
      return recording.dropped > 0 ? [...recording.lines, describeOmitted(recording.dropped)] : recording.lines
    }
  }

  #addToRecording(line: string): void {
    if (!this.#recording) return
    if (this.#recording.lines.length < MAX_LINES) this.#recording.lines.push(line)
    else this.#recording.dropped++
  }

  /** The recent line that most likely explains a crash. */
  get lastWords(): string | undefined {
    // Some languages print further lines after the line that contains the error.
    return this.#recent.findLast((line) => /error|exception|panic/i.test(line)) ?? this.#recent.at(-1)
  }

  #forwardWithinLimit(line: string, now: number): void {
    const { dropped } = this.#window
    if (now - this.#window.since > WINDOW_MS) {
      this.#window = { since: now, lines: 0, dropped: 0 }
      if (dropped > 0) this.forward(describeOmitted(dropped))
    }
    if (this.#window.lines++ < MAX_LINES) this.forward(line)
    else this.#window.dropped++
  }
}
