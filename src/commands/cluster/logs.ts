/** `musig cluster logs`: the logs of signers and peers, merged by time. */
import { Flags } from '@oclif/core'
import { idPrefix } from '../../lib/base/normalize-user-input.js'
import { timeText } from '../../lib/base/time.js'
import { type Line, printLines } from '../../lib/inspect/drawing/terminal-formatting.js'
import { clusterFlag, MusigCommand } from '../../lib/tools/cli/base-command.js'
import { nodeArg } from '../../lib/tools/cli/parse-node-names.js'
import { ClusterFolder } from '../../lib/tools/cluster/cluster-folder.js'
import { type LogLine, LogReader } from '../../lib/tools/cluster/local/log-reader.js'

const WARN_LEVEL = 40

export default class ClusterLogs extends MusigCommand {
  static override summary = 'Print the logs of a local cluster, merged by time.'
  static override description = 'With --json, each log line is printed as one JSON object. See docs/reference/files.md.'
  static override examples = [
    '<%= config.bin %> cluster logs',
    '<%= config.bin %> cluster logs 3 --tail 50',
    '<%= config.bin %> cluster logs peer:0',
    '<%= config.bin %> cluster logs --follow',
    '<%= config.bin %> cluster logs --tx 1f2e3d',
  ]
  static override args = {
    member: nodeArg({
      ignoreStdin: true,
      description: 'One signer by number, or one peer as peer:0 (default: all).',
    }),
  }
  static override flags = {
    ...clusterFlag,
    follow: Flags.boolean({ char: 'f', description: 'Keep printing new lines until Ctrl-C.', default: false }),
    tx: Flags.string({ description: 'Show only the lines about this transaction and its batch.', helpValue: 'ID' }),
    tail: Flags.integer({ description: 'Show only the last N existing lines.', min: 0, helpValue: 'N' }),
  }

  async run(): Promise<void> {
    const { args, flags } = await this.parse(ClusterLogs)
    const txId = flags.tx === undefined ? undefined : idPrefix(flags.tx, 'transaction')
    const reader = new LogReader(new ClusterFolder(this.home(flags), flags.cluster), { node: args.member, txId })
    let printed = 0
    for (const line of flags.tail === undefined ? reader.read() : lastOf(reader.read(), flags.tail)) {
      this.print(line)
      printed++
    }
    if (printed === 0 && txId !== undefined && flags.tail !== 0 && !flags.follow && !this.jsonEnabled())
      this.note(`No log line mentions transaction ${txId}; omit --tx to see all lines.`)
    if (!flags.follow) return
    const controller = new AbortController()
    const stop = () => controller.abort()
    process.once('SIGINT', stop).once('SIGTERM', stop)
    await reader.follow((line) => this.print(line), controller.signal)
  }

  private print(line: LogLine): void {
    if (this.jsonEnabled()) this.logJsonLine(documentOf(line))
    else this.draw((options) => printLines([textOf(line)], { ...options, width: Number.POSITIVE_INFINITY }))
  }
}

function lastOf(lines: Iterable<LogLine>, maxLines: number): LogLine[] {
  const last: LogLine[] = []
  for (const line of lines) {
    last.push(line)
    // The array is trimmed only occasionally, because each trim moves all remaining lines.
    if (last.length > 2 * maxLines) last.splice(0, last.length - maxLines)
  }
  return last.slice(Math.max(0, last.length - maxLines))
}

function documentOf({ self, at, level, message, fields }: LogLine): object {
  return { self: self ?? null, time: at > 0 ? new Date(at).toISOString() : null, level, message, ...fields }
}

function textOf({ self, at, level, message, fields }: LogLine): Line {
  const time = at > 0 ? timeText(at, 'ms') : ' '.repeat(24)
  const rest = Object.entries(fields).map(
    ([name, value]) => `${name}=${typeof value === 'string' ? value : JSON.stringify(value)}`,
  )
  return [
    ['faint', `${time} `],
    ['info', `${String(self ?? '-').padStart(3)} `],
    [level >= WARN_LEVEL ? 'bad' : 'ink', message],
    ['faint', ` ${rest.join(' ')}`],
  ]
}
