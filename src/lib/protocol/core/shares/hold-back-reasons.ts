/**
 * The shares that can hold a root signer back, the gravest first: the time for which others may wait
 * for it, its disk space, its memory, and its transactions that wait for the state machine.
 */
export const HOLD_BACK_REASONS = ['hold-up', 'disk', 'memory', 'work'] as const

export type HoldBackReason = (typeof HOLD_BACK_REASONS)[number]
