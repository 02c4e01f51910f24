/**
 * A plan run as a net. Each step is a lane, and its nodes are tokens that move between places, so a step on 500 nodes is as easy to read as
 * one on three.
 */
import type { Happening, Names, Tone } from './parts.ts';

/** The places of a lane. `atWork` is also where a node is told to begin, is checked, or pauses before another try. */
export const lanePlaces = ['toCome', 'atWork', 'done', 'failed', 'leftOut'] as const;
export type LanePlace = (typeof lanePlaces)[number];

/** A step begins only when there are tokens in this place of an earlier one. */
export interface LaneGate {
  readonly step: string;
  readonly place: LanePlace;
}

export interface Lane {
  /** The name of the step. */
  readonly id: string;
  /** What it does, or what a person is asked. */
  readonly work: string;
  readonly tone: Tone;
  readonly status: string;
  readonly reason: string;
  /** Its only token is then the question. */
  readonly isQuestion: boolean;
  readonly tokens: Readonly<Record<LanePlace, Names>>;
  /** How the nodes at work stand, if not all of them are working. */
  readonly atWorkDetail: string;
  /** When it begins, in words. */
  readonly begins: string;
  readonly gates: readonly LaneGate[];
  /** How many nodes may be at work at the same time. Absent: all. */
  readonly atOnce?: number;
}

export interface PlanNetView {
  readonly kind: 'plan-net';
  readonly plan: string;
  /** The plan's name, or what an ad hoc run does. */
  readonly title: string;
  readonly run: string;
  readonly isKnown: boolean;
  readonly tone: Tone;
  readonly status: string;
  readonly cause?: string;
  readonly lanes: readonly Lane[];
  /** The newest first. */
  readonly latest: readonly Happening[];
}
