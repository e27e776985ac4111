/**
 * The guided lessons of the play page. Each lesson is a scripted run with a sequence of
 * explanations. The page pauses and shows a step's text as soon as the step's `when` condition
 * holds.
 */
import type { Session } from './interactive-session.js'
import type { BatchProgress } from './simulation-observer.js'

export interface LessonStep {
  /** The paragraphs that explain what happened and what to look at. */
  readonly says: readonly string[]
  /** The condition that starts this step. The first step has none. */
  readonly when?: (session: Session) => boolean
}

export interface Lesson {
  readonly name: string
  readonly title: string
  /** The lesson's run, as a URL fragment. */
  readonly run: string
  /** Whether the diagram that explains the order is open when the lesson starts. */
  readonly showsWhy?: true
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

const n = ({ scenario }: Session): number => scenario.n
const isUp = ({ run }: Session, signer: number): boolean => run.world.hosts[signer]?.isUp === true
const honest = (session: Session): number[] =>
  Array.from({ length: n(session) }, (_, signer) => signer).filter(
    (signer) => isUp(session, signer) && !session.byzantineSigners.has(signer),
  )

const isHeldByAll = first(1, ({ held }, session) => held.size === n(session))
const isVotedByAll = (count: number) => first(count, ({ voted }, session) => voted.size === n(session))
const isDecided = (count: number) => first(count, ({ decided }) => decided !== undefined)
const isExecuted = (count: number) =>
  first(count, ({ executed }, session) => honest(session).every((signer) => executed.has(signer)))
const isOrdered = (session: Session): boolean => batchesOf(session).some(({ phase }) => phase === '3a')
const isProvablyFaulty = (signer: number) => (session: Session) => session.watcher.provablyFaulty.has(signer)

const FRONT_RUN_ACTIONS = 'do=0/lie/2/front-run;50/submit/2/book/buy%20ten%20shares'

export const LESSONS: readonly Lesson[] = [
  {
    name: 'one',
    title: 'One transaction',
    run: 'seed=1&do=0/submit/0/alice/pay%20bob',
    steps: [
      {
        says: [
          'Five computers, the signers, keep copies of the same transaction logs. There is no leader: any signer can receive a transaction. A client has just submitted transaction T1 to signer 0. T1 uses the key “alice”.',
          '“Continue” plays the run until the next important event, and pauses there.',
        ],
      },
      {
        when: first(1, ({ held }) => held.size === 1),
        says: [
          'Phase 1a. Signer 0 is the root signer of T1: it distributes T1 and collects the responses. It sends T1 to only two signers, which forward it to the others. These links form the tree of T1. Each batch of transactions gets its own tree, so that the signers share the work.',
          'Continue, and watch the discs: they show T1 travelling down the tree.',
        ],
      },
      {
        when: isHeldByAll,
        says: [
          'Phase 1b. Every signer has received T1 and votes: it signs the list of conflicting transactions that it received before T1. Here that list is empty. The votes travel back up the tree, and are aggregated into one signature on the way.',
          'Continue, and watch the triangles: they show the votes. The bar below T1 counts the signers that have voted.',
        ],
      },
      {
        when: isDecided(1),
        says: [
          'Phase 2. The root signer has counted the votes, and they all agree. Four of the five would have been enough. Such a group is called a quorum, and when a quorum agrees, the transaction is decided.',
          'Why four? Any two groups of four have three signers in common, and an honest signer never signs two contradictory votes. As long as one of these three is honest, no other quorum can vote differently.',
          'The aggregated signature is the certificate of the decision. It travels down the tree next (the rings), and anyone can verify it.',
        ],
      },
      {
        when: isExecuted(1),
        says: [
          'Every signer has executed T1 after three passes through the tree: down, up and down again. This is the fast path, which applies when a quorum of votes agrees.',
          'Try it: select a signer and kill it, then submit another transaction. Four signers are still a quorum. If you kill a second signer, nothing can be decided until one of the two is restarted.',
        ],
      },
    ],
  },
  {
    name: 'rivals',
    title: 'Two conflicting transactions',
    run: 'seed=3&do=0/submit/0/alice/pay%20bob;0/submit/2/alice/pay%20carol',
    showsWhy: true,
    steps: [
      {
        says: [
          'Two clients submit transactions at the same time: T1 to signer 0, and T2 to signer 2. Both use the key “alice”, so they conflict, and all signers must execute them in the same order. Which one goes first?',
        ],
      },
      {
        when: isVotedByAll(2),
        says: [
          'Network delays vary, so some signers received T1 first and the others received T2 first. None of them is wrong: each signs the order that it observed.',
          'The label below each signer shows its arrival order. Select a signer to see its votes.',
        ],
      },
      {
        when: isOrdered,
        says: [
          'The root signer has counted the votes, and neither order has a quorum. This time the votes alone decide nothing.',
          'Why not let the root signer choose? If it sent its choice to one signer and then crashed, the others would not know the choice and might decide differently. Phase 3 prevents that. In phase 3a, the root signer sends the order that follows from the votes, and asks every signer to sign that it accepts this order.',
        ],
      },
      {
        when: isDecided(1),
        says: [
          'Phase 3b. A quorum has accepted, so the decision now survives crashes. A signer that takes over must first query a quorum, and every quorum includes a signer that accepted this order and reports it.',
        ],
      },
      {
        when: isExecuted(2),
        says: [
          'All signers have executed the same order. It follows from the signed votes by a fixed rule, so anyone can recompute it.',
          'Look at “Why this order”: each column shows the arrival order at one signer.',
        ],
      },
    ],
  },
  {
    name: 'dead-root',
    title: 'The root signer crashes',
    run: 'seed=1&do=0/submit/0/alice/pay%20bob;20/kill/0',
    steps: [
      {
        says: [
          'Signer 0 is again the root signer of T1, and must count the votes. This time it will crash before it can do so. Is T1 lost? Could T1 be executed twice?',
        ],
      },
      {
        when: (session) => !isUp(session, 0),
        says: [
          'Signer 0 has crashed. The other signers have T1 or will receive it, and they vote. But no root signer is there to collect their votes.',
        ],
      },
      {
        when: ({ watcher }) => watcher.hasOccurred('timeout'),
        says: [
          'The signers have timed out, and the next signer in the tree of T1 takes over. It cannot simply decide, because the root signer may have reached a decision before it crashed. It therefore first asks all signers what they have signed. Such an attempt is called a ballot. This is ballot 1, and the root signer’s attempt was ballot 0.',
          'Meanwhile the client has resubmitted T1 to another signer, shown as “T1 (try 2)”. The signers recognize that it is the same transaction, so they will not execute it twice.',
        ],
      },
      {
        when: ({ watcher }) => [...watcher.batches.values()].some(({ ballot, phase }) => ballot > 0 && phase === '3a'),
        says: [
          'A quorum has responded. If the crashed root signer had reached a decision, their responses would reveal it, and the decision would be kept. The signer that took over now asks the others to accept the resulting order, as in phase 3.',
        ],
      },
      {
        when: isExecuted(2),
        says: [
          'When a root signer crashes, the others time out, one of them takes over, and no decision is lost. Every running signer has executed T1 exactly once, and has skipped the duplicate.',
          'Select signer 0 and restart it: it catches up by fetching what it missed from the other signers.',
        ],
      },
    ],
  },
  {
    name: 'cycle',
    title: 'A cycle, and how it is broken',
    run: 'seed=1&do=0/submit/0/alice/a;0/submit/1/alice/b;0/submit/2/alice/c',
    showsWhy: true,
    steps: [
      { says: ['Three transactions with the same key are submitted to three different signers at the same time.'] },
      {
        when: isVotedByAll(3),
        says: [
          'Each signer received the three transactions in some order. Count the majorities: most received T1 before T2, most received T2 before T3, and most received T3 before T1. That is a cycle: whichever transaction goes first, most signers received another one before it.',
          'The label below each signer shows its arrival order, so you can count for yourself.',
        ],
      },
      {
        when: isOrdered,
        says: [
          'No order has a quorum, so all three transactions need phase 3. What the signers accept includes the vote counts, so from now on they all work with the same counts.',
        ],
      },
      {
        when: isExecuted(3),
        says: [
          'The ranked pairs rule breaks the cycle: go through the pairs from the largest majority to the smallest, and skip any pair that would close a cycle. All signers apply the same rule to the same counts, so they reach the same order. In a cycle, this rule can reverse even a pair on which all signers agree.',
          'Look at “Why this order”, under “Ranked pairs”: one pair is skipped, because it would close a cycle.',
        ],
      },
    ],
  },
  {
    name: 'liar',
    title: 'A Byzantine signer is caught',
    run: 'seed=1&do=0/lie/3/equivocate;0/submit/0/alice/pay%20bob;0/submit/2/alice/pay%20carol',
    steps: [
      {
        says: [
          'Signer 3 is Byzantine, which means that it does not follow the protocol. Two conflicting transactions are in flight. Signer 3 will report to some signers that it received T1 first, and to others that it received T2 first. This attack is called equivocation.',
        ],
      },
      {
        when: isVotedByAll(2),
        says: [
          'All signers have voted, and signer 3 has sent two contradictory votes. No signer has noticed yet, because each has seen only one of them. But votes are signed, and a signature cannot be withdrawn.',
        ],
      },
      {
        when: isProvablyFaulty(3),
        says: [
          'Signer 3 is caught. Signers forward the statements that others have signed, and one signer now holds both: two contradictory statements, each signed by signer 3.',
          'An honest signer never signs both, so the two signatures prove that signer 3 is faulty. Anyone can verify this evidence without trusting the signer that holds it.',
        ],
      },
      {
        when: (session) =>
          isExecuted(2)(session) &&
          honest(session).every((signer) => session.watcher.provablyFaulty.get(3)?.has(signer)),
        says: [
          'The evidence has reached every honest signer, and in a real cluster the operators could now evict signer 3. The honest signers still agree on the order. Look at “What must always hold”: no honest signer was accused.',
          'Try other attacks: go to “Play freely”, select a signer, make it Byzantine, and submit transactions. Some attacks leave evidence, like this one. Others, such as not responding, leave none.',
        ],
      },
    ],
  },
  {
    name: 'half-off',
    title: '3 of 7 Byzantine, guard off',
    run: 'seed=10&n=7&do=0/lie/4/split;0/lie/5/split;0/lie/6/split;10/submit/6/alice/to%20bob;15/submit/3/alice/to%20carol',
    steps: [
      {
        says: [
          'Three of seven signers, numbers 4 to 6, are Byzantine and collude. Without the synchrony guard, seven signers tolerate only one. Alice has enough money for one payment. She submits “to bob” to a Byzantine signer, and “to carol” to an honest signer.',
        ],
      },
      {
        when: ({ watcher }) => watcher.hasOccurred('prepare'),
        says: [
          'The attackers have shown T1 first to one half of the honest signers, and T2 first to the other half. Now they start new ballots on their own and contradict themselves: in each ballot they deny what they accepted in the previous one.',
        ],
      },
      {
        when: (session) => session.watcher.provablyFaulty.size === 3,
        says: [
          'The attackers had to sign these contradictions, so the honest signers now hold evidence against all three. But evidence only exposes an attack afterwards, and does not prevent it.',
        ],
      },
      {
        when: isExecuted(2),
        says: [
          'Look at “What must always hold”: the honest signers no longer agree on the order. Half of them paid bob first, and the others paid carol first. The protocol cannot repair this.',
          'The next lesson shows the same attack with the synchrony guard on.',
        ],
      },
    ],
  },
  {
    name: 'half-on',
    title: '3 of 7 Byzantine, guard on',
    run: 'seed=10&n=7&delta-ms=50&do=0/lie/4/split;0/lie/5/split;0/lie/6/split;10/submit/6/alice/to%20bob;15/submit/3/alice/to%20carol',
    steps: [
      {
        says: [
          'The same three Byzantine signers attack the same two payments, but now the synchrony guard is on. The guard relies on one timing assumption: a message between honest signers takes at most 50 ms. This bound is called Δ.',
        ],
      },
      {
        when: ({ watcher }) => watcher.hasOccurred('timeout'),
        says: [
          'The attackers have stopped responding, and the honest signers have waited for seconds. The attackers can still delay or halt progress. But they can no longer start a ballot on their own, because a new ballot now needs a timeout from an honest signer.',
        ],
      },
      {
        when: ({ watcher }) => watcher.hasOccurred('notice'),
        says: [
          'This is the guard at work: before a signer accepts an order, it notifies all other signers and waits for 2Δ. Any honest signer that knows of a conflicting decision has time to report it. The attackers can therefore no longer mislead two halves of the cluster separately.',
        ],
      },
      {
        when: isExecuted(2),
        says: [
          'All honest signers agree on the order, although three of the seven signers are Byzantine. They also hold evidence against the attackers.',
          'What does the guard cost? It adds no delay on the fast path, and 2Δ when phase 3 is needed. Its protection holds only while messages really arrive within Δ.',
        ],
      },
    ],
  },
  {
    name: 'front-run',
    title: 'Front-running',
    run: `seed=1&n=7&${FRONT_RUN_ACTIONS}`,
    steps: [
      {
        says: [
          'An order book offers ten shares at 100, and ten more at 110. Alice is about to submit T1: “buy ten shares”. It is the turn of signer 2 to receive the clients’ transactions, and signer 2 is Byzantine.',
        ],
      },
      {
        when: first(1, ({ held }) => held.size >= 1),
        says: [
          'Signer 2 has read T1, and has made T2: the same order under its own name. It proposes T2 first, and T1 after it. This attack is called front-running.',
          'Continue, and watch the discs: signer 2 sends both straight to all signers.',
        ],
      },
      {
        when: isVotedByAll(2),
        says: [
          'The label below each signer shows that it saw T2 before T1, and it has honestly voted so. No other signer knows that Alice came first.',
        ],
      },
      {
        when: isExecuted(2),
        says: [
          'Look at “The order”: T2 comes before T1. The attacker gets the shares at 100, and Alice pays 110. Yet everything under “What must always hold” still holds, and there is no evidence: in the default mode, a root signer chooses what it proposes.',
          'The next lesson shows the same attack on a cluster with fair order.',
        ],
      },
    ],
  },
  {
    name: 'fair-order',
    title: 'Front-running, fair order',
    run: `seed=4&n=7&order=fair&${FRONT_RUN_ACTIONS}`,
    showsWhy: true,
    steps: [
      {
        says: [
          'The same order book, the same order T1 and the same attacker, but this cluster has fair order. Alice’s client sends T1 to all seven signers, and each notes when it arrives.',
        ],
      },
      {
        when: ({ watcher }) => watcher.hasOccurred('relay'),
        says: [
          'T1 has reached signer 2, which at once relays its copy T2 to all signers. But T2 needs one more hop than T1, which is already on its way.',
          'Signer 2 also has the turn to build batches. For that, it must ask the signers for signed reports of their arrival times. Continue, and watch the hollow triangles: T2 points down, and the requests and reports point up.',
        ],
      },
      {
        when: first(1, ({ held }) => held.size >= 1),
        says: [
          'The label below each honest signer shows its arrival order: only signer 5 got T2 first. A batch must carry the reports of a quorum, six of seven, and list its transactions by the time at which a majority had them.',
          'Signer 2 cheats: its own report omits T1 and backdates T2, and it has looked for a report to leave out. But every choice puts T1 first, and the signers would reject any other order.',
        ],
      },
      {
        when: isExecuted(1),
        says: [
          'Every log has the batch T1+T2, in this order, so Alice gets the shares at 100. Look at “Why this order”, which draws the signed arrival times: despite the lie of signer 2, a majority had T1 about 6 ms earlier than T2.',
          'Fair order follows arrival times, so an attacker with a much faster network than Alice’s would still win. So would a signer to which Alice sent the only copy.',
        ],
      },
    ],
  },
]
