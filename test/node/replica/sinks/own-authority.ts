/** A certificate authority for tests, created with openssl. */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** Whether openssl is on this machine. */
export function hasOpenssl(): boolean {
  try {
    execFileSync('openssl', ['version'], { stdio: 'ignore' })
    return true
  } catch {
    return false
  }
}

const NEW_KEY = {
  secp256k1: ['ec', '-pkeyopt', 'ec_paramgen_curve:secp256k1'],
  ec: ['ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1'],
  rsa: ['rsa:2048'],
  ed25519: ['ed25519'],
} as const

export type KeyKind = keyof typeof NEW_KEY

export class OwnAuthority {
  readonly #folder = mkdtempSync(join(tmpdir(), 'musig-authority-'))

  constructor() {
    this.#openssl([
      'req',
      '-x509',
      ...this.#newKey('ca.key'),
      '-subj',
      '/CN=authority of a test',
      '-days',
      '2',
      '-out',
      'ca.pem',
    ])
  }

  /** The path of the root certificate. */
  get root(): string {
    return join(this.#folder, 'ca.pem')
  }

  /** A certificate for these names and addresses (`DNS:localhost`, `IP:127.0.0.1`). */
  certify(...names: string[]): { certificate: string; key: string } {
    return this.certifyKey('ec', ...names)
  }

  /** Like `certify`, with a key of this kind. */
  certifyKey(kind: KeyKind, ...names: string[]): { certificate: string; key: string } {
    this.#openssl(['req', ...this.#newKey('key.pem', kind), '-subj', '/CN=server of a test', '-out', 'request.pem'])
    writeFileSync(join(this.#folder, 'names'), `subjectAltName=${names.join()}\n`)
    const signing = [
      '-CA',
      'ca.pem',
      '-CAkey',
      'ca.key',
      '-CAcreateserial',
      '-days',
      '2',
      '-extfile',
      'names',
      '-out',
      'certificate.pem',
    ]
    this.#openssl(['x509', '-req', '-in', 'request.pem', ...signing])
    const read = (name: string) => readFileSync(join(this.#folder, name), 'utf8')
    return { certificate: read('certificate.pem'), key: read('key.pem') }
  }

  /** Like `certify`, for a period whose ends are given in days from now. */
  certifyPeriod(fromDay: number, toDay: number, ...names: string[]): { certificate: string; key: string } {
    const date = (day: number) =>
      `${new Date(Date.now() + day * 86_400_000).toISOString().replace(/\D/g, '').slice(2, 14)}Z`
    const { key } = this.certify(...names)
    const settings = 'database=issued\nnew_certs_dir=.\nserial=serial\ndefault_md=sha256\npolicy=any\nunique_subject=no'
    writeFileSync(
      join(this.#folder, 'ca.cnf'),
      `[ca]\ndefault_ca=own\n[own]\n${settings}\n[any]\ncommonName=supplied\n`,
    )
    writeFileSync(join(this.#folder, 'issued'), '')
    const command = 'ca -batch -notext -create_serial -config ca.cnf -cert ca.pem -keyfile ca.key -extfile names'
    const period = ['-startdate', date(fromDay), '-enddate', date(toDay)]
    this.#openssl([...command.split(' '), ...period, '-in', 'request.pem', '-out', 'certificate.pem'])
    return { certificate: readFileSync(join(this.#folder, 'certificate.pem'), 'utf8'), key }
  }

  remove(): void {
    rmSync(this.#folder, { recursive: true, force: true })
  }

  #newKey(path: string, kind: KeyKind = 'ec'): string[] {
    return ['-newkey', ...NEW_KEY[kind], '-nodes', '-keyout', path]
  }

  #openssl(args: readonly string[]): void {
    execFileSync('openssl', args, { cwd: this.#folder, stdio: 'ignore' })
  }
}
