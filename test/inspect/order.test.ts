/**
 * Diagrams and explanations of a group's order: the exact example of the original design, every
 * kind of sentence, similar ids, and groups too large to draw.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { orderDataOf, viewsOf } from '../../src/lib/inspect/batch/build-diagram-data.js'
import type { OrderBatch, OrderData, OrderPair } from '../../src/lib/inspect/batch/diagram-data.js'
import { orderSentences, sentencesAbout } from '../../src/lib/inspect/order/order-explanations.js'
import { drawDetailedOrderSvg, drawOrderSvg } from '../../src/lib/inspect/order/order-svg.js'
import { drawOrderText } from '../../src/lib/inspect/order/order-text.js'
import { explainOrderText } from '../../src/lib/inspect/order/tables-text.js'
import { deriveFromVotes } from '../../src/lib/inspect/order/votes-file.js'
import { summarizePayload } from '../../src/lib/inspect/report/report-data.js'
import type { BatchDescription } from '../../src/lib/protocol/diagnostics/batch-description.js'
import type { Bounds } from '../../src/lib/protocol/model/manifest.js'
import { saysWhy } from '../protocol/core/refusal.js'
import { readSvg } from './read-svg.js'
import { orderOf, sampleOrder, seedOrder } from './sample-data.js'

const PLAIN = { color: false, width: 80 }

test('the original design’s example of five signers and three transactions is drawn in a terminal', () => {
  const expected = `
Order: T1 → T3 → T4.

Order of 3 batches · 5 signers · quorum 4
arrival position, first at the bottom
   3 │   T4   T4   T4   T3   T4
   2 │   T3   T3   T1   T4   T3
   1 │   T1   T1   T3   T1   T1
     └──────────────────────────
signer    0    1    2    3    4

Decided order: T1 → T3 → T4
batch score                                    path
T1     80 %  █████████████████████████┃▒▒▒▒▒▒  fast
T3     80 %  █████████████████████████┃▒▒▒▒▒▒  fast
T4     80 %  █████████████████████████┃▒▒▒▒▒▒  fast
Score: the share of all signers that agree on the batch’s most disputed pair.
█ agree  ▒ disagree  · not counted  ┃ 4 (80 %) skip phase 3
`
  assert.equal(drawOrderText(seedOrder(), PLAIN), expected.slice(1))
})

test('batches are labelled by their content, and the requested batch is marked', () => {
  const seed = seedOrder()
  const first = (id: string) => ({ first: `${id.slice(1)}abcdef`.padEnd(64, '0'), count: id === 'T3' ? 3 : 1 })
  const batches = seed.batches.map((batch) => ({ ...batch, transactions: first(batch.id) }))
  const asked = { batchId: 'T3', txId: 'fedcba' }
  const text = drawOrderText({ ...seed, batches, asked }, { ...PLAIN, width: 120 })
  assert.match(text, /^▸ the requested batch; \+N more transactions$/m)
  assert.match(text, /^A {2}T1 \(tx 1abcdef0\) .*\nB ▸T3 \(tx fedcba\+2\) /m)
  assert.match(
    explainOrderText({ ...seed, batches, asked }, PLAIN),
    /^ T1 \(tx 1abcdef0\) before ▸T3 \(tx fedcba\+2\): 4 of 5 saw it first/m,
  )
})

test('batches are labelled by the content of their first transactions, if it is known', () => {
  const says = (payload: string) => summarizePayload({ deps: [], payload, payloadBytes: payload.length })
  assert.is(says('{"op":"transfer","from":"alice","to":"bob","amount":5}'), 'transfer alice bob 5')
  assert.is(says(' two\nlines '), 'two lines')
  assert.is(says('{"a":[1]}'), undefined)
  assert.is(says('x'.repeat(100))?.length, 24)
  const seed = seedOrder()
  const batches = seed.batches.map((batch) => {
    const first = `${batch.id.slice(1)}abcdef`.padEnd(64, '0')
    return { ...batch, transactions: { first, count: 2, says: batch.id === 'T4' ? 'open carol' : 'open alice' } }
  })
  assert.match(
    drawOrderText({ ...seed, batches }, { ...PLAIN, width: 120 }),
    /^B {2}T3 \(tx 3abcdef0\+1: open alice\) .*\nC {2}T4 \(tx 4abcdef0\+1: open carol\)/m,
  )
})

test('batches that begin with the same transaction are told apart by their ids', () => {
  const seed = seedOrder()
  const batches = seed.batches.map((batch) => ({
    ...batch,
    transactions: { first: (batch.id === 'T4' ? 'b' : 'a').repeat(64), count: 2 },
  }))
  assert.match(drawOrderText({ ...seed, batches }, PLAIN), /^A {2}T1 \(tx a{8}\+1\).*\nB {2}T3 \(tx a{8}\+1\)/m)
})

test('the original design’s example is explained: votes, pairs, predecessors, components, order', () => {
  const expected = `
Votes  arrival position at each signer, equal if unordered; · means not known
signer    T1  T3  T4
  0, 1     1   2   3
     2     2   1   3
     3     1   3   2
     4     1   2   3

Distinct votes  number of signers, and the batches they received earlier
 T1         4 ███████████████████        —  ·  ·
            1 █████                      — T3  ·
 T3         3 ██████████████            T1  —  ·
            1 █████                      ·  —  ·
            1 █████                     T1  — T4
 T4         4 ███████████████████       T1 T3  —
            1 █████                     T1  ·  —

Pairs  votes for a first : for b first; decisive if 4 agree on each batch
 a       b       votes on a  votes on b
 T1      T3           4 : 1       4 : 1  ✓ decisive
 T1      T4           5 : 0       5 : 0  ✓ decisive
 T3      T4           4 : 1       4 : 1  ✓ decisive

Predecessors  batches that 2 or more votes list as earlier
 T1 after none of these
 T3 after T1
 T4 after T1, T3

Components  strongly connected sets of batches, in execution order
 {T1} {T3} {T4}

Order
 T1 → T3 → T4
 T1 before T3: 4 of 5 saw it first; 4 are enough to skip phase 3.
 T3 before T4: 4 of 5 saw it first; 4 are enough to skip phase 3.
`
  assert.equal(explainOrderText(seedOrder(), PLAIN), expected.slice(1))
})

test('keys and batches of a votes file that look the same are the same', () => {
  const file = (batches: object, arrivals: string[][]) => ({ n: 3, tolerance: '1/2', batches, arrivals })
  const zoe = { A: ['acct:zoë'], B: ['acct:zoe\u0308 ', 'acct:zoë'] }
  const arrivals = [
    ['A', 'B'],
    ['A', 'B '],
    ['B', 'A'],
  ]
  const data = deriveFromVotes(file(zoe, arrivals))
  assert.equal(
    data.batches.map(({ keys }) => keys),
    [['acct:zoë'], ['acct:zoë']],
  )
  assert.equal(data.pairs[0]?.before, [1, 2])
  assert.equal(data.order, ['A', 'B'])
  assert.equal(deriveFromVotes({ ...file(zoe, arrivals), n: '3', tolerance: 0.5 }), data)
  const refused: [json: object, reason: string][] = [
    [file({ é: ['k'], 'e\u0301': ['k'] }, [[], [], []]), 'two batches are called “é”'],
    [
      file({ A: ['acct:z\u200boe'] }, [[], [], []]),
      'votes file.batches.A[0] “acct:z<U+200B>oe” has a zero-width space in it',
    ],
    [file({ A: [' '] }, [[], [], []]), 'votes file.batches.A[0] has 0 bytes'],
    [
      { n: 3, tolerance: '1/2', batches: { A: [] }, votes: { A: [], 'A ': [] } },
      'the votes on a batch are listed twice',
    ],
  ]
  for (const [json, reason] of refused) saysWhy(() => deriveFromVotes(json), 'BAD_INPUT', reason)
})

test('a batch comes after the predecessors in its votes, however many predecessors those have', () => {
  // B, C and D share one key; D shares another with E, which came last.
  const keys = { B: ['a'], C: ['a'], D: ['a', 'b'], E: ['b'] }
  const before = { B: [], C: ['B'], D: ['B', 'C'], E: ['D'] }
  const described = (['B', 'C', 'D', 'E'] as const).map(
    (batchId): BatchDescription => ({
      batchId,
      initiator: 0,
      keys: keys[batchId],
      status: 'executed',
      path: 'fast',
      ballot: 0,
      votes: { entries: [{ message: '', signers: [0, 1], before: before[batchId] }], signature: '' },
      accepts: null,
      predecessors: before[batchId],
      tree: { root: 0, depth: 1, nodes: [] },
    }),
  )
  const arrived = ['B', 'C', 'D', 'E']
  assert.equal(orderDataOf(described, { n: 2, quorum: 2, inclusion: 0 } as Bounds).arrivals, [arrived, arrived])
})

test('a batch that did not reach a signer leaves a gap, in text and in the line', () => {
  const data = orderOf(
    ['T1', 'T2', 'T3', 'T4'],
    [
      ['T1', 'T2', 'T3', 'T4'],
      ['T1', 'T2', 'T4'],
      ['T2', 'T1', 'T3', 'T4'],
      ['T1', 'T3', 'T2', 'T4'],
      ['T1', 'T2', 'T3'],
    ],
  )
  const text = drawOrderText(data, PLAIN)
  assert.match(text, /4 │ +T4 +· +T4 +T4 +·\n +3 │ +T3 +T4 +T3 +T2 +T3\n/)
  const { titles } = readSvg(drawOrderSvg(data))
  assert.is(titles.filter((tip) => / arrived at position \d$/.test(tip)).length, 18)
  assert.ok(titles.includes('signer 1: T4 arrived at position 3'))
  assert.not.ok(titles.some((tip) => tip.startsWith('signer 4: T4')))
})

const batch = (id: string, predecessors: string[]): OrderBatch => ({
  id,
  votes: 31,
  score: 20 / 31,
  decisive: false,
  path: 'slow',
  predecessors,
})
const two = (
  pair: Partial<OrderPair> | undefined,
  predecessors: [string[], string[]] = [['T3'], ['T1']],
): OrderData => ({
  n: 31,
  quorum: 24,
  inclusion: 11,
  batches: [batch('T1', predecessors[0]), batch('T3', predecessors[1])],
  pairs: pair ? [{ a: 'T1', b: 'T3', before: [9, 22], support: [44, 18], decisive: false, ...pair }] : [],
  components: [['T1', 'T3']],
  order: ['T1', 'T3'],
})

test('one sentence explains the order of each adjacent pair', () => {
  const cases: [OrderData, string][] = [
    [two({}), 'T1 before T3: 22 of 31 saw it first; 24 are needed to skip phase 3.'],
    [
      two({ before: [3, 28], support: [56, 6], decisive: true }),
      'T1 before T3: 28 of 31 saw it first; 24 are enough to skip phase 3.',
    ],
    [
      two({ a: 'T3', b: 'T1', before: [22, 9], support: [18, 44] }),
      'T1 before T3: 22 of 31 saw it first; 24 are needed to skip phase 3.',
    ],
    [two(undefined), 'T1 and T3 share no key, so no vote compares them.'],
    [
      two({ before: [21, 10], support: [20, 42] }),
      'T1 before T3: only 10 of 31 saw it first, but the majorities form a cycle, and stronger pairs in the cycle take precedence; 24 are needed to skip phase 3.',
    ],
    [
      two({ before: [15, 15], support: [31, 31] }),
      'T1 before T3: 15 of 31 saw it first; both orders have equal support, so a stronger pair or the smaller id decides; 24 are needed to skip phase 3.',
    ],
    [
      two({ before: [16, 15], support: [30, 32] }, [[], ['T1']]),
      'T1 before T3: 15 of 31 saw it first, and only T3 has the other as its predecessor; 24 are needed to skip phase 3.',
    ],
  ]
  for (const [data, sentence] of cases) {
    assert.equal(orderSentences(data), [sentence])
    const { texts } = readSvg(drawDetailedOrderSvg(data))
    assert.ok(
      texts
        .map(({ content }) => content)
        .join(' ')
        .includes(sentence),
    )
  }
})

const slow = (ballot: number, phase3Ms?: number) => ({ path: 'slow' as const, ballot, phase3Ms })
const withPhase3 = (
  first: Partial<OrderBatch>,
  second: Partial<OrderBatch>,
  pair: Partial<OrderPair> = {},
): OrderData => {
  const data = two(pair)
  return { ...data, batches: data.batches.map((one, i) => ({ ...one, ...(i === 0 ? first : second) })) }
}

test('a sentence says for which batch phase 3 ran, and in which ballot and how long if that is known', () => {
  const fast = { path: 'fast' as const, ballot: 0 }
  const cases: [OrderData, string][] = [
    [withPhase3(fast, slow(0, 146.4)), 'phase 3; phase 3 ran in 146 ms.'],
    [withPhase3(slow(2, 146), fast), 'phase 3; phase 3 ran in ballot 2, in 146 ms.'],
    [withPhase3(slow(3), fast), 'phase 3; phase 3 ran in ballot 3.'],
    [
      withPhase3(slow(0, 146), slow(0, 8.25)),
      'phase 3; phase 3 ran in 146 ms for the first and in 8.3 ms for the second.',
    ],
    [withPhase3(slow(0), slow(0)), 'phase 3; phase 3 ran for both.'],
    [withPhase3(fast, fast), 'to skip phase 3.'],
    [withPhase3(fast, slow(0, 146), { decisive: true, before: [0, 31] }), 'enough to skip phase 3.'],
  ]
  for (const [data, end] of cases)
    assert.ok(orderSentences(data)[0]?.endsWith(end), `${orderSentences(data)[0]} / ${end}`)
})

test('if the second batch has a fast quorum, the sentence says what the first one lacked', () => {
  const sentence = (votes: number, against: number) =>
    orderSentences(withPhase3({ ...slow(0), votes }, { path: 'fast', votes: 31 }, { before: [against, 31] })).join()
  assert.match(sentence(3, 0), /31 of 31 saw it first, but \w+ had only 3 votes;/)
  assert.match(sentence(5, 2), /31 of 31 saw it first, but only 3 of the votes on \w+ say so;/)
})

test('if the votes on the two batches lean different ways, the sentence adds them up', () => {
  const data = withPhase3({ ...slow(0), votes: 27 }, { ...slow(0), votes: 31 }, { before: [6, 13], support: [34, 24] })
  assert.match(
    orderSentences(data)[0] ?? '',
    /21 of the 27 votes on (\w+) and 13 of the 31 votes on \w+ put \1 first\. Together, that is 34 votes against 24;/,
  )
})

test('the sentences about a batch concern its nearest conflicting batches, whatever lies between them', () => {
  const data = seedOrder()
  const apart = {
    ...data,
    order: ['T1', 'x', 'T3', 'T4'],
    batches: [...data.batches, { ...batch('x', []), keys: ['other'] }],
  }
  assert.equal(sentencesAbout(apart, 'T3'), [
    'T1 before T3: 4 of 5 saw it first; 4 are enough to skip phase 3.',
    'T3 before T4: 4 of 5 saw it first; 4 are enough to skip phase 3.',
  ])
  assert.is(sentencesAbout(apart, 'T1').length, 1)
  assert.equal(sentencesAbout(apart, 'x'), [])
  assert.equal(sentencesAbout(apart, 'nobody'), [])
})

test('the sentences about a batch name the conflicting batch that forced phase 3, however distant it is', () => {
  const data = deriveFromVotes({
    n: 4,
    tolerance: '1/2',
    batches: { A: ['k'], B: ['k', 'l'], C: ['k'], D: ['l'] },
    arrivals: ['A B C D', 'A B C D', 'A B C D', 'A D B C'].map((list) => list.split(' ')),
  })
  assert.equal(data.order, ['A', 'B', 'C', 'D'])
  assert.equal(
    sentencesAbout(data, 'B').map((line) => line.replace(/:.*;/, ':')),
    [
      'A before B: 4 are enough to skip phase 3.',
      'B before C: 4 are enough to skip phase 3.',
      'B before D: 4 are needed to skip phase 3.',
    ],
  )
})

test('a cycle of majorities: which pairs were locked and which one was skipped', () => {
  const lists = ['A B C', 'B C A', 'C A B', 'A B C', 'B C A', 'C A B', 'A B C']
  const data = deriveFromVotes({
    n: 7,
    tolerance: '1/2',
    batches: { A: ['k'], B: ['k'], C: ['k'] },
    arrivals: lists.map((list) => list.split(' ')),
  })
  assert.equal(data.components, [['A', 'B', 'C']])
  // Two of seven are too few to make B a predecessor of A, or C one of B; four have C before A.
  assert.equal(data.ranked, [
    { winner: 'A', loser: 'B', strength: null, locked: true },
    { winner: 'B', loser: 'C', strength: null, locked: true },
    { winner: 'C', loser: 'A', strength: 2, locked: false },
  ])
  const text = explainOrderText(data, PLAIN)
  assert.match(text, /^ A → B {2}predecessor in this direction only · ✓ locked$/m)
  assert.match(text, /^ C → A {2}by 2 · ✗ skipped: it would close a cycle$/m)
  const { texts } = readSvg(drawDetailedOrderSvg(data))
  const said = texts.map(({ content }) => content)
  assert.ok(said.includes('Ranked pairs of 1 component of 3 batches, strongest first'))
  assert.ok(said.includes('by 2 · ✗ skipped: it would close a cycle'))
})

test('equal votes are grouped, largest group first, and unlisted votes are counted', () => {
  assert.equal(
    viewsOf([
      { before: ['a'], signers: [3] },
      { before: ['b', 'a'], signers: [2] },
      { before: ['a', 'b'], signers: [1, 0] },
    ]),
    [
      { before: ['a', 'b'], signers: [0, 1, 2] },
      { before: ['a'], signers: [3] },
    ],
  )
  const data = sampleOrder(31, 8, 6)
  const most = Math.max(...data.batches.map(({ views = [] }) => views.length))
  assert.ok(most > 4)
  assert.match(explainOrderText(data, PLAIN), /^ +\d+ more votes of \d+ signers$/m)
  for (const { views = [], votes } of data.batches)
    assert.is(new Set(views.flatMap(({ signers }) => signers)).size, votes)
})

test('the text says so if there is no decision, no conflict or no arrival', () => {
  const open = { ...two(undefined), order: [], components: [] }
  assert.match(explainOrderText(open, PLAIN), /Pairs {2}no two of these batches share a key/)
  assert.match(explainOrderText(open, PLAIN), /Order {2}no batch is ordered yet/)
  assert.match(drawOrderText(open, PLAIN), /arrival orders are not known/)
  assert.match(drawOrderSvg(open), /no batch is ordered yet/)
  assert.equal(orderSentences(open), [])
})

test('31 signers and 12 batches fit into 80 columns; more signers are summarised, and none is lost', () => {
  const grid = drawOrderText(sampleOrder(31, 12, 3), PLAIN)
  assert.match(grid, / {2}12 │/)
  assert.not.match(grid, /first arrival on the left/)
  const text = drawOrderText(sampleOrder(127, 12), PLAIN)
  assert.match(text, /^arrival orders, first arrival on the left$/m)
  const sizeOf = (range: string) => Number(range.split('–').at(-1)) - Number.parseInt(range, 10) + 1
  const listed = [...text.matchAll(/^ {2}(?:(\d+) signers|signers? ([\d–, ]+?)) +[A-L] /gm)]
    .flatMap(([, number, ranges]) => ranges?.split(', ').map(sizeOf) ?? Number(number))
    .reduce((sum, size) => sum + size, 0)
  const rest = Number(/(\d+) more signers in \d+ other orders/.exec(text)?.[1])
  assert.is(listed + rest, 127)
})

test('lines of a diagram differ in shape and dash without their colour', () => {
  const svg = drawDetailedOrderSvg(sampleOrder(5, 12))
  const samples = [
    ...svg
      .slice(svg.indexOf('Scores and paths'), svg.indexOf('Distinct votes: '))
      .matchAll(/<path d="M20,\S+54,\S+" [^>]*?(?:stroke-dasharray="([^"]*)")?\/>(<\w+ [^>]*>)/g),
  ]
  const looks = samples.map(
    ([, dash, shape]) =>
      `${dash} ${shape
        ?.replace(/class="[^"]*"/, '')
        .replace(/-?[\d.]+,-?[\d.]+/g, '')
        .replace(/c?[xy]="[^"]*"/g, '')}`,
  )
  assert.is(looks.length, 12)
  assert.is(new Set(looks).size, 12)
})

test('ids with the same prefix are distinguished', () => {
  const start = 'abcdef0123456789'
  const ids = [`${start}00`, `${start}01`, 'feed'.repeat(16), 'x'.repeat(60), `${'x'.repeat(60)}y`]
  const data = orderOf(ids, [ids, ids, ids, ids, ids])
  const text = explainOrderText(data, { color: false, width: 200 })
  for (const name of [`${start}00`, `${start}01`, 'feedfeed', `${'x'.repeat(23)}…`, `${'x'.repeat(23)}…~2`])
    assert.ok(text.includes(` ${name} `), name)
})

test('ids that are not batches of the group are still named or counted', () => {
  const data = {
    ...seedOrder(),
    components: [['T1'], ['a1'.repeat(32)]],
    order: ['T1', 'b2'.repeat(32), 'T3'],
    arrivals: [['T1', 'c3', 'T3', 'T1']],
  }
  assert.match(explainOrderText(data, PLAIN), /\{T1\} \{a1a1a1a1\}/)
  assert.match(explainOrderText(data, PLAIN), /T1 → T3 and 1 more/)
  assert.match(drawOrderText(data, PLAIN), / {3}2 │ +T3\n {3}1 │ +T1\n/)
})

test('batches, pairs and signers that are not drawn are counted in the text', () => {
  const many = sampleOrder(7, 45)
  assert.match(drawOrderText(many, PLAIN), /5 more batches are not drawn/)
  assert.match(explainOrderText(many, PLAIN), /930 more pairs/)
  assert.match(explainOrderText(many, PLAIN), /→ \S+\s+and\s+5\s+more/)
  assert.match(drawOrderSvg(many), /5 more batches not drawn/)
  assert.match(drawOrderSvg(sampleOrder(300, 3)), /45 more signers not drawn/)
})

test.run()
