/**
 * The programs that use the library's `Client` during a run (test/simulation/README.md, *Real
 * clients*).
 */

import { platform } from '../../../../src/lib/client/platform/node.js'
import type { Platform } from '../../../../src/lib/client/platform/platform.js'
import type { Voting } from '../../../../src/lib/node/replica/voting/voting.js'
import { Dice } from '../../dice.js'
import type { Cluster } from '../cluster.js'
import { FAKE, type Host } from '../host.js'
import { Stuck } from '../liveness.js'
import { endsInTime } from '../step-limit.js'
import { replaceProperties } from '../virtual-globals.js'
import { TOKEN } from './api-server.js'
import { CheckedClient, type ClientHabits } from './checked-client.js'
import { MAX_KEEP_MS } from './liar.js'
import { Program } from './program.js'
import { User } from './user.js'
import { Viewer } from './viewer.js'

const BOUND_MS = 200_000
const TIMEOUT_MS = 10_000
const RETRY_MS = 1_000
/** Other runs have one viewer, whose troubles end with the faults of the cluster. */
const VIEWERS_WITH_CLIENT_FOCUS = 3

export class Users {
  readonly #dice: Dice
  readonly #users: (User | Viewer)[] = []
  readonly #viewers: Viewer[] = []
  readonly #tasks: Promise<unknown>[] = []
  /** Without a Byzantine signer, one that follows the protocol lies to clients. */
  readonly #liar: Host<Voting>

  constructor(private readonly cluster: Cluster) {
    this.#dice = new Dice(`users/${cluster.variation.seed}`)
    this.#liar = cluster.signers.find(({ identity }) => identity.isByzantine) ?? this.#dice.pick(cluster.members)
    // The subscriber is no program, and keeps the platform that it has set up.
    const outside = { ...platform }
    const own = () => Program.current?.platform ?? outside
    const simulated: Partial<Platform> = {
      createAgents: (options) => own().createAgents(options),
      watchCluster: (file) => own().watchCluster(file),
      send: (options) => own().send(options),
      openSocket: (target, events) => own().openSocket(target, events),
      loadCrypto: async () => FAKE,
      warn: (message) => cluster.log({ name: 'a client' }, message),
    }
    const closeAll = () => {
      for (const { client } of this.#users) if (!client.isClosed) void client.close()
    }
    cluster.cleanUps.unshift(closeAll, replaceProperties(platform, simulated))
  }

  /** Runs one writer and one reader after another, for as long as `goesOn` holds. */
  start(goesOn: () => boolean): void {
    const [{ cluster }, dice] = [this, this.#dice]
    // A stale answer needs honest signers that lag, and yet respond.
    if (cluster.variation.hasClientFocus && dice.chance(0.5)) {
      const honest = dice.shuffled(cluster.members.filter((host) => host !== this.#liar))
      cluster.network.lagging = honest.slice(0, Math.floor(honest.length / 2)).map(({ identity }) => identity)
      cluster.traits['a lagging minority'] = true
    }
    const runInTurn = async (mayWrite: boolean) => {
      while (goesOn()) await this.#runOne(mayWrite, goesOn)
      cluster.network.lagging = []
    }
    for (const mayWrite of [true, false]) this.#spawn(runInTurn(mayWrite))
    for (let left = cluster.variation.hasClientFocus ? VIEWERS_WITH_CLIENT_FOCUS : 1; left > 0; left--)
      this.#startViewer(goesOn)
  }

  #startViewer(goesOn: () => boolean): void {
    const { cluster } = this
    const { hasClientFocus } = cluster.variation
    // Without that focus, only a quorum is healed, so the viewer may need every honest signer in the end.
    const liar = hasClientFocus || this.#liar.identity.isByzantine ? this.#liar : undefined
    const faultShare = this.#dice.pick([0, 0, 0.02])
    const habits = { faultShare, beside: undefined, token: TOKEN, verify: true, liar, troubles: new Map() }
    const viewer = this.#add(Viewer, habits)
    this.#viewers.push(viewer)
    this.#spawn(viewer.run(goesOn, hasClientFocus))
  }

  /** Writes in bursts until the viewers' troubles are over. Their watches must then recover, and follow a last write. */
  async #checkViewers(writer: User): Promise<void> {
    const [{ cluster }, dice, viewers] = [this, this.#dice, this.#viewers]
    const isCalm = () => !viewers.some(({ hasTroubles }) => hasTroubles)
    while (!isCalm()) {
      for (let left = dice.pick([1, 1, 4]); left > 0; left--) {
        await writer.write(dice.pick(['hot', 'hot', 'other']), TIMEOUT_MS)
        await cluster.sleep(dice.pick([100, 500]))
      }
      await cluster.within(dice.pick([3_000, 6_000, 10_000]), isCalm)
    }
    const findProblem = () => viewers.find(({ problem }) => problem)?.problem
    const settle = async () => {
      if (!(await cluster.within(BOUND_MS, () => !findProblem()))) throw new Stuck(`in the end, ${findProblem()}`)
    }
    await settle()
    await writer.write('hot', TIMEOUT_MS)
    await settle()
    for (const { client } of viewers) this.#spawn(client.close())
  }

  /** The healed cluster must serve a client. Then all outcomes are checked. */
  async check(): Promise<void> {
    const { cluster } = this
    // Only a quorum is healed, so the client may need every honest signer.
    const liar = this.#liar.identity.isByzantine ? this.#liar : undefined
    const user = this.#add(User, { faultShare: 0, beside: undefined, token: TOKEN, verify: true, liar })
    const isCurrent = await this.#expect('no watch starts', () => user.watch(['hot'], TIMEOUT_MS))
    await this.#expect('no submission succeeds', () => user.submitIndirect(TIMEOUT_MS))
    await this.#expect('no read succeeds', () => user.read('hot', TIMEOUT_MS))
    await this.#expect('a watch misses the latest value', async () => isCurrent())
    await this.#checkViewers(user)
    await Promise.all([...this.#tasks, user.client.close(), cluster.sleep(MAX_KEEP_MS)])
    const running = () => cluster.honestMembers.filter(({ isUp }) => isUp)
    await this.#expect('the signers do not catch up', () =>
      cluster.within(TIMEOUT_MS, () => cluster.haveCaughtUp(running())),
    )
    for (const { lastChecks } of this.#users) for (const check of lastChecks) check()
  }

  async #runOne(mayWrite: boolean, goesOn: () => boolean): Promise<void> {
    const [{ cluster }, dice] = [this, this.#dice]
    // A client that does not verify is promised nothing if a signer lies.
    const verify = this.#liar.identity.isByzantine || dice.chance(0.8)
    const lagging = cluster.members.filter(({ identity }) => cluster.network.lagging.includes(identity))
    const user = this.#add(User, {
      verify,
      liar: verify ? this.#liar : undefined,
      faultShare: dice.pick([0, 0, 0.02, 0.15]),
      beside: dice.pick([undefined, dice.pick(cluster.members), ...lagging, ...lagging]),
      token: mayWrite && dice.chance(0.1) ? 'a-token-that-no-signer-knows' : TOKEN,
    })
    for (
      const end = cluster.time.now + dice.pick([1_000, 4_000, 4_000, 13_000]);
      goesOn() && cluster.time.now < end;
    ) {
      const call = user.act(mayWrite)
      this.#spawn(call)
      await Promise.race([call, cluster.sleep(dice.pick([0, 700, 700]))])
      await cluster.sleep(dice.pick(mayWrite ? [0, 50, 800] : [0, 0, 200]))
    }
    this.#spawn(cluster.sleep(dice.pick([0, 5, 100, 3_000])).then(() => user.client.close()))
  }

  #add<T extends User | Viewer>(
    Kind: new (cluster: Cluster, dice: Dice, client: CheckedClient) => T,
    habits: Omit<ClientHabits, 'name'>,
  ): T {
    const { cluster } = this
    const name = `client ${this.#users.length}`
    const dice = new Dice(`${name}/${cluster.variation.seed}`)
    cluster.log(
      { name },
      `starts ${JSON.stringify({ ...habits, liar: habits.liar?.name, beside: habits.beside?.name })}`,
    )
    const user = new Kind(cluster, dice, new CheckedClient(cluster, dice, { name, ...habits }))
    this.#users.push(user)
    return user
  }

  #spawn(task: Promise<unknown>): void {
    this.#tasks.push(task)
    this.cluster.spawn(task)
  }

  async #expect<T>(failure: string, attempt: () => Promise<T | false | undefined>): Promise<T> {
    const repeat = async (): Promise<T> => (await attempt()) || this.cluster.sleep(RETRY_MS).then(repeat)
    const success = repeat()
    if (await endsInTime(this.cluster, success, BOUND_MS)) return success
    throw new Stuck(`for the last client, ${failure}`)
  }
}
