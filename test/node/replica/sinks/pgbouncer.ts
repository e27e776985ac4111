/**
 * Runs PgBouncer in session mode in front of a test server. The binary must be installed on this
 * machine.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { chownSync, existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { freePorts } from '../../../free-ports.js'
import { until } from '../../../until.js'
import { otherUser, USER } from './postgres-server.js'

/** Debian installs the binary in a folder that is only on root's path. */
const binary = [...(process.env['PATH'] ?? '').split(delimiter), '/usr/sbin']
  .map((folder) => join(folder, 'pgbouncer'))
  .find(existsSync)

/** The reason why PgBouncer cannot start here, or undefined if it can. */
export const noBouncer =
  binary === undefined ? 'there is no PgBouncer on this machine (Debian: apt install pgbouncer)' : undefined

export class PgBouncer {
  readonly port: number
  readonly #folder = mkdtempSync(join(tmpdir(), 'musig-pgbouncer-'))
  readonly #process: ChildProcess

  /**
   * Starts PgBouncer, without passwords, in front of the server at a local port. Resolves once it
   * listens.
   */
  static async start(serverPort: number): Promise<PgBouncer> {
    const [port = 0] = await freePorts(1)
    const bouncer = new PgBouncer(port, serverPort)
    let said = ''
    bouncer.#process.stderr?.on('data', (data: Buffer) => {
      said += data.toString()
    })
    await until(
      () => `PgBouncer listens: ${said}`,
      () => said.includes('process up'),
    )
    return bouncer
  }

  private constructor(port: number, serverPort: number) {
    this.port = port
    const [settings, users] = [join(this.#folder, 'pgbouncer.ini'), join(this.#folder, 'users')]
    writeFileSync(users, `"${USER}" ""\n`)
    writeFileSync(
      settings,
      `[databases]
* = host=127.0.0.1 port=${serverPort}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = ${port}
unix_socket_dir =
pool_mode = session
auth_type = trust
auth_file = ${users}
`,
    )
    // PgBouncer does not run as root.
    const as = process.getuid?.() === 0 ? otherUser() : undefined
    if (as) for (const path of [this.#folder, settings, users]) chownSync(path, as.uid, as.gid)
    this.#process = spawn(binary ?? '', [settings], { ...as, cwd: this.#folder, stdio: ['ignore', 'ignore', 'pipe'] })
  }

  async remove(): Promise<void> {
    const ended = new Promise((resolve) => this.#process.once('exit', resolve))
    this.#process.kill('SIGKILL')
    await ended
    rmSync(this.#folder, { recursive: true, force: true })
  }
}
