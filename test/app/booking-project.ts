/** A project from the template `app` or `service`, whose packages are links to those of this clone. */
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { packageFolder } from '../../src/lib/system/package-folder.js'
import { writeMachineProject } from '../../src/lib/tools/cluster/starter-project.js'

export class BookingProject {
  readonly #parent = mkdtempSync(join(tmpdir(), 'musig-booking-'))
  readonly folder = join(this.#parent, 'bookings')
  readonly home = join(this.folder, '.musig')
  readonly env = {
    ...process.env,
    PATH: `${join(packageFolder, 'node_modules/.bin')}:${process.env['PATH']}`,
    MUSIG_HOME: this.home,
    MUSIG_CLUSTER: 'bookings',
  }

  /** `source` is the release whose template is used. */
  static async create(source = packageFolder, template: 'app' | 'service' = 'app'): Promise<BookingProject> {
    const project = new BookingProject()
    const templates = join(source, 'templates/machine')
    const parent = project.#parent
    await writeMachineProject({ name: 'bookings', language: 'ts', template, parent, templates, musig: '1.0.0' })
    for (const name of Object.keys(project.dependencies)) {
      const link = project.at(`node_modules/${name}`)
      mkdirSync(dirname(link), { recursive: true })
      symlinkSync(name === 'musig-paxos' ? packageFolder : join(packageFolder, 'node_modules', name), link)
    }
    return project
  }

  get dependencies(): Record<string, string> {
    const { dependencies, devDependencies } = JSON.parse(this.read('package.json'))
    return { ...dependencies, ...devDependencies }
  }

  at(path: string): string {
    return join(this.folder, path)
  }

  read(path: string): string {
    return readFileSync(this.at(path), 'utf8')
  }

  edit(path: string, from: string, to: string): void {
    if (!this.read(path).includes(from)) throw new Error(`${path} does not contain ${from}`)
    writeFileSync(this.at(path), this.read(path).replace(from, to))
  }

  /** Returns the output of a shell command, which must succeed. */
  async run(command: string): Promise<string> {
    const { stdout } = await promisify(execFile)('sh', ['-c', command], { cwd: this.folder, env: this.env }).catch(
      (error: Error & { stdout: string }) => Promise.reject(new Error(`${error.message}\n${error.stdout}`)),
    )
    return stdout
  }

  remove(): void {
    rmSync(this.#parent, { recursive: true, force: true })
  }
}
