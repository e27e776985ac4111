/**
 * The guided lessons of the play page. Each lesson is a scripted run with a sequence of
 * explanations. The page pauses and shows a step's text as soon as the step's `when` condition
 * holds. `test/simulator/playground/lesson-claims.ts` checks each text against its run.
 */
import type { Session } from './interactive-session.js'
import type { BatchProgress } from './simulation-observer.js'

/** A panel of the page that a lesson can point to. */
export type Panel = 'network' | 'logs' | 'votes' | 'transactions' | 'safety'

/** How the signers are arranged: on a circle, or in the tree of the selected batch. */
export type Arrangement = 'circle' | 'tree'

export interface LessonStep {
  /** The condition that starts this step. Without one, the first step starts with the run. */
  readonly when?: (session: Session) => boolean
  /** The panel that the text is about, which the page highlights and keeps on the screen. */
  readonly pointsTo: Panel
  /** The paragraphs that explain what happened and what to look at. */
  readonly says: readonly string[]
}

export interface Lesson {
  readonly name: string
  readonly title: string
  /** The lesson's run, as a URL fragment. */
  readonly run: string
  readonly arrangement?: Arrangement
  readonly steps: readonly LessonStep[]
}

/** Returns the batches of a run, in the order in which they first appeared. */
const batchesOf = ({ watcher }: Session): BatchProgress[] => [...watcher.batches.values()]

/** Builds a condition that holds once each of the first `count` batches satisfies `holds`. */
const first =
  (count: number, holds: (batch: BatchProgress, session: Session) => boolean) =>
  (session: Session): boolean => {
    const batches = batchesOf(session).slice(0, count)
    return batches.length === count && batches.every((batch) => holds(batch, session))
  }

/** Whether `signers` includes every honest signer that is running. */
const hasAllHonest = (signers: ReadonlySet<number> | undefined, { run, byzantineSigners }: Session): boolean =>
  run.world.hosts.every(({ index, isUp }) => !isUp || byzantineSigners.has(index) || signers?.has(index))

const isProposed = (count: number) => first(count, ({ held }) => held.size > 0)
const isVotedByAll = (count: number) => first(count, ({ voted }, session) => hasAllHonest(voted, session))
const isDecided = (count: number) => first(count, ({ decided }) => decided !== undefined)
const isExecuted = (count: number) => first(count, ({ executed }, session) => hasAllHonest(executed, session))
const isOrdered = (session: Session): boolean => batchesOf(session).some(({ phase }) => phase === '3a')
const hasOccurred = (kind: string) => (session: Session) => session.watcher.hasOccurred(kind)

const ONE_PAYMENT = '0/submit/0/alice/pay%20bob'
const TWO_PAYMENTS = `${ONE_PAYMENT};0/submit/2/alice/pay%20carol`
const SPLIT_ATTACK = '0/lie/4/split;0/lie/5/split;0/lie/6/split;10/submit/6/alice/to%20bob;15/submit/3/alice/to%20carol'
const FRONT_RUNNING = '0/lie/2/front-run;50/submit/2/book/buy%20ten%20shares'

export const LESSONS: readonly Lesson[] = [
  {
    name: 'one',
    title: 'One transaction',
    run: `seed=1&do=${ONE_PAYMENT}`,
    arrangement: 'tree',
    steps: [
      {
        when: isProposed(1),
        pointsTo: 'network',
        says: [
          'Five signers keep copies of the same logs, and none is the leader. A client has sent transaction T1 to signer 0, which becomes the root signer of T1.',
          'Phase 1a: the root signer proposes T1 to two signers, which forward it down the tree.',
        ],
      },
      {
        when: isVotedByAll(1),
        pointsTo: 'network',
        says: [
          'Phase 1b: every signer has received T1 and votes. A vote is a signed list of the conflicting transactions that arrived earlier. Here the list is empty.',
          'The votes travel up the tree, and are combined into one signature on the way.',
        ],
      },
      {
        when: isDecided(1),
        pointsTo: 'transactions',
        says: [
          'Phase 2: the root signer has counted the votes. Four of five form a quorum, and a quorum agrees, so T1 is decided.',
          'Why four? Any two quorums share three signers, and an honest signer never signs two contradictory votes.',
        ],
      },
      {
        when: first(1, ({ executed }) => executed.size > 1),
        pointsTo: 'network',
        says: [
          'The combined signature is the certificate of the decision, and anyone can verify it. It travels down the tree, and each signer executes T1 when it arrives. The client already has its confirmation.',
        ],
      },
      {
        when: isExecuted(1),
        pointsTo: 'logs',
        says: [
          'T1 is in every log after three passes through the tree: down, up and down. This is the fast path.',
          'Try it: select a signer, kill it, and submit another transaction. Four signers are still a quorum, but three are not.',
        ],
      },
    ],
  },
  {
    name: 'rivals',
    title: 'Two conflicting transactions',
    run: `seed=3&do=${TWO_PAYMENTS}`,
    steps: [
      {
        when: isProposed(2),
        pointsTo: 'network',
        says: [
          'Two clients submit at the same time: T1 to signer 0, and T2 to signer 2. Both transactions use the key “alice”, so they conflict, and all signers must execute them in the same order. Which one goes first?',
        ],
      },
      {
        when: isVotedByAll(2),
        pointsTo: 'logs',
        says: [
          'Network delays vary. The “Received” columns show that three signers got T2 first, and two got T1 first. None of them is wrong: each votes for the order that it saw.',
        ],
      },
      {
        when: isOrdered,
        pointsTo: 'votes',
        says: [
          'The tally is 3 : 2. A quorum is four, so the votes alone decide nothing.',
          'If a root signer simply chose an order and then crashed, the others might choose differently. So in phase 3a it sends the order that follows from the votes, and asks every signer to accept it.',
        ],
      },
      {
        when: isDecided(2),
        pointsTo: 'transactions',
        says: [
          'Phase 3b: a quorum has accepted each order, so both decisions now survive crashes. A signer that takes over must first ask a quorum, and every quorum includes a signer that accepted.',
        ],
      },
      {
        when: isExecuted(2),
        pointsTo: 'logs',
        says: [
          'Every log has T2 before T1, as the majority saw them, even at the two signers that received T1 first. The order follows from the signed votes by a fixed rule, so anyone can check it.',
        ],
      },
    ],
  },
  {
    name: 'dead-root',
    title: 'The root signer crashes',
    run: `seed=1&do=${ONE_PAYMENT};20/kill/0`,
    steps: [
      {
        when: isProposed(1),
        pointsTo: 'network',
        says: [
          'Signer 0 is again the root signer of T1, but this time it will crash before it can count the votes. Will T1 be lost? Could T1 be executed twice?',
        ],
      },
      {
        when: ({ run }) => run.world.hosts[0]?.isUp === false,
        pointsTo: 'network',
        says: [
          'Signer 0 has crashed. The other signers still forward T1 and vote on it, but nobody counts their votes.',
        ],
      },
      {
        when: hasOccurred('prepare'),
        pointsTo: 'network',
        says: [
          'The signers have timed out, and one of them takes over in a new ballot. It first asks the others what they have signed, because signer 0 may have reached a decision.',
          'Meanwhile, the client has sent T1 again, to another signer.',
        ],
      },
      {
        when: first(1, ({ phase }) => phase === '3a'),
        pointsTo: 'transactions',
        says: [
          'A quorum has responded. Had signer 0 decided T1, the responses would preserve that decision. The new coordinator now asks for accepts, as in phase 3.',
          'The client’s second attempt is already decided, but must wait for the first.',
        ],
      },
      {
        when: isExecuted(2),
        pointsTo: 'logs',
        says: [
          'The four running signers received T1 twice, executed it once, and skipped the duplicate.',
          'Try it: select signer 0, restart it, and press Play. It fetches what it missed from the others.',
        ],
      },
    ],
  },
  {
    name: 'cycle',
    title: 'A cycle of majorities',
    run: `seed=519&n=7&do=${ONE_PAYMENT};0/submit/2/alice/pay%20carol;0/submit/5/alice/pay%20dave`,
    steps: [
      {
        when: isProposed(3),
        pointsTo: 'network',
        says: [
          'Three clients submit transactions with the same key to three of seven signers, at the same time. Can the signers always follow the majority?',
        ],
      },
      {
        when: isVotedByAll(3),
        pointsTo: 'votes',
        says: [
          'T1 beats T2 by 5 : 2, and T2 beats T3 by 5 : 2. Yet T3 beats T1 by 4 : 3.',
          'The majorities form a cycle: whichever transaction goes first, most signers received another one before it.',
        ],
      },
      {
        when: isDecided(3),
        pointsTo: 'votes',
        says: [
          'No pair reached the quorum of six, so all three transactions went through phase 3. The signers have accepted the same vote counts.',
          'The ranked pairs rule now takes the pairs from the largest majority to the smallest, and skips any pair that would close a cycle.',
        ],
      },
      {
        when: isExecuted(3),
        pointsTo: 'votes',
        says: [
          'The two majorities of 5 : 2 are kept. The weakest, 4 : 3, would close the cycle and is overruled. Every signer executes T1, T2, T3.',
        ],
      },
    ],
  },
  {
    name: 'liar',
    title: 'A Byzantine signer is caught',
    run: `seed=1&do=0/lie/3/equivocate;${TWO_PAYMENTS}`,
    steps: [
      {
        when: isProposed(2),
        pointsTo: 'network',
        says: [
          'Signer 3 is Byzantine: it does not follow the protocol. Two conflicting transactions are in flight, and signer 3 will claim both that T1 came first and that T2 came first. This attack is called equivocation.',
        ],
      },
      {
        when: isVotedByAll(2),
        pointsTo: 'network',
        says: [
          'The votes travel to two different root signers, so nobody has noticed a contradiction yet. But votes are signed, and a signature cannot be withdrawn.',
        ],
      },
      {
        when: ({ watcher }) => watcher.provablyFaulty.has(3),
        pointsTo: 'network',
        says: [
          'Signer 3 is caught: another signer now holds two of its votes that contradict each other.',
          'An honest signer never signs both, so the two signatures prove that signer 3 is faulty. Anyone can verify this evidence.',
        ],
      },
      {
        when: (session) => isExecuted(2)(session) && hasAllHonest(session.watcher.provablyFaulty.get(3), session),
        pointsTo: 'safety',
        says: [
          'Every honest signer has the evidence, and the operators could now evict signer 3. The safety checks hold in this run, but five signers guarantee that only with the synchrony guard (lesson 7).',
          'Try it: in “Free play”, make a signer Byzantine. Some attacks, such as silence, leave no evidence.',
        ],
      },
    ],
  },
  {
    name: 'half-off',
    title: '3 of 7 Byzantine, guard off',
    run: `seed=10&n=7&do=${SPLIT_ATTACK}`,
    steps: [
      {
        when: isProposed(2),
        pointsTo: 'network',
        says: [
          'Three of seven signers are Byzantine and collude. Without the synchrony guard, seven signers tolerate only one.',
          'Alice can afford one payment. She submits T1, for Bob, to an attacker, and T2, for Carol, to an honest signer.',
        ],
      },
      {
        when: (session) => isVotedByAll(2)(session) && hasOccurred('prepare')(session),
        pointsTo: 'logs',
        says: [
          'The attackers have arranged that two honest signers received T1 first, and the other two T2. They also start ballots of their own, in which they sign whatever suits them.',
        ],
      },
      {
        when: ({ watcher }) => watcher.provablyFaulty.size === 3,
        pointsTo: 'network',
        says: [
          'The attackers had to sign contradictory statements, so there is now evidence against all three. But evidence only exposes an attack. It does not prevent it.',
        ],
      },
      {
        when: isExecuted(2),
        pointsTo: 'logs',
        says: [
          'The logs differ: two honest signers paid Bob first, and two paid Carol first. Safety is violated, and the protocol cannot repair it.',
          'The next lesson repeats the attack with the synchrony guard on.',
        ],
      },
    ],
  },
  {
    name: 'half-on',
    title: '3 of 7 Byzantine, guard on',
    run: `seed=10&n=7&delta-ms=50&do=${SPLIT_ATTACK}`,
    steps: [
      {
        when: isProposed(2),
        pointsTo: 'network',
        says: [
          'The same three signers attack the same two payments, but now the synchrony guard is on. The guard assumes that a message between honest signers arrives within a known time Δ, here 50 ms.',
        ],
      },
      {
        when: hasOccurred('timeout'),
        pointsTo: 'logs',
        says: [
          'Seconds have passed, and the logs are still empty: the attackers can still delay or halt progress. But they can no longer start a ballot on their own, because that now takes a timeout from an honest signer.',
        ],
      },
      {
        when: hasOccurred('notice'),
        pointsTo: 'network',
        says: [
          'This is the guard at work. A signer that sees a ballot begin sends a notice to all others, and waits 2Δ before it accepts an order. Any honest signer that knows of a conflicting decision has time to report it.',
        ],
      },
      {
        when: isExecuted(2),
        pointsTo: 'logs',
        says: [
          'The four honest signers have the same log, although three of seven are Byzantine.',
          'The guard normally adds no delay to the fast path, and 2Δ to phase 3. It protects only while messages really arrive within Δ.',
        ],
      },
    ],
  },
  {
    name: 'front-run',
    title: 'Front-running',
    run: `seed=1&n=7&do=${FRONT_RUNNING}`,
    steps: [
      {
        pointsTo: 'network',
        says: [
          'Suppose that an exchange offers ten shares at 100, and ten more at 110. Alice is about to send “buy ten shares” to signer 2, which is Byzantine.',
        ],
      },
      {
        when: isProposed(2),
        pointsTo: 'network',
        says: [
          'Signer 2 has read Alice’s transaction T1 and made a copy for itself, T2. It proposes T2 first, and sends it straight to all signers. This attack is called front-running.',
        ],
      },
      {
        when: isVotedByAll(2),
        pointsTo: 'votes',
        says: [
          'All six honest signers received T2 before T1, and vote accordingly. They cannot know that Alice came first.',
        ],
      },
      {
        when: isExecuted(2),
        pointsTo: 'logs',
        says: [
          'T2 comes before T1, so the attacker buys at 100 and Alice at 110. No safety check fails, and there is no evidence: by default, a root signer chooses what it proposes.',
          'The next lesson repeats the attack with fair order.',
        ],
      },
    ],
  },
  {
    name: 'fair-order',
    title: 'Front-running, fair order',
    run: `seed=4&n=7&order=fair&do=${FRONT_RUNNING}`,
    steps: [
      {
        when: ({ submissions }) => submissions.length > 0,
        pointsTo: 'network',
        says: [
          'The same purchase meets the same attacker, but this cluster has fair order. Alice’s client sends T1 to all seven signers, and each notes when it arrives.',
        ],
      },
      {
        when: hasOccurred('relay'),
        pointsTo: 'network',
        says: [
          'T1 has reached signer 2, which at once relays its copy T2. But T2 needs one more hop than T1.',
          'It is also the turn of signer 2 to propose. To do so, it must collect signed reports of when each transaction arrived.',
        ],
      },
      {
        when: isProposed(1),
        pointsTo: 'logs',
        says: [
          'Only one honest signer received T2 first. A proposal must carry the reports of a quorum, and list its transactions by the time at which a majority had them. The signers would reject any other order.',
        ],
      },
      {
        when: isExecuted(1),
        pointsTo: 'transactions',
        says: [
          'Signer 2 left T1 out of its own report, but a majority still had T1 before T2. Alice buys at 100.',
          'An attacker with a much faster network than Alice’s would still win. So would a signer to which she sent her only copy.',
        ],
      },
    ],
  },
]
