import { describe, expect, test } from "bun:test";
import { Progress } from "../../src/raft/progress.ts";

const windowOf = (inflightMax: number) => ({ inflightMax, appendBytesMax: 100 });

function replicating(match: number, inflightMax = 2): Progress {
  const progress = new Progress(2, match + 1, 0, windowOf(inflightMax));
  progress.match = match;
  progress.becomeReplicate();
  return progress;
}

describe("Progress", () => {
  test("probe sends one append at a time", () => {
    const progress = new Progress(2, 11, 0, windowOf(2));
    expect(progress.isPaused).toBe(false);
    progress.recordSent(12);
    expect(progress.isPaused).toBe(true);
    expect(progress.next).toBe(11);
  });

  test("a full window has space for one more append a tick, and for no more bytes", () => {
    const progress = replicating(10);
    for (let index = 11; index < 13; index++) progress.recordSent(index, 70);
    progress.widen();
    expect(progress.inflightFull).toBe(false);
    progress.recordSent(13, 70);
    expect(progress.inflightFull).toBe(true);
    progress.widen();
    expect(progress.inflightFull).toBe(true);
    progress.free(11);
    expect(progress.inflightFull).toBe(true);
    progress.widen();
    expect(progress.inflightFull).toBe(false);
    progress.free(13);
    expect(progress).toMatchObject({ inflight: 0, inflightFull: false });
    for (let index = 14; index < 16; index++) progress.recordSent(index);
    expect(progress.inflightFull).toBe(true);
  });

  test("replicate sends ahead until the window is full", () => {
    const progress = replicating(10);
    progress.recordSent(12);
    expect(progress).toMatchObject({ next: 13, inflight: 1, isPaused: false });
    progress.recordSent(12);
    expect(progress.inflight).toBe(1);
    progress.recordSent(15);
    expect(progress).toMatchObject({ next: 16, inflight: 2, isPaused: true });
    progress.free(12);
    expect(progress).toMatchObject({ inflight: 1, isPaused: false });
    progress.recordSent(20);
    progress.free(19);
    expect(progress.inflight).toBe(1);
    progress.free(20);
    expect(progress.inflight).toBe(0);
  });

  test("advance never goes back, and next never lags behind match", () => {
    const progress = replicating(10);
    expect(progress.advance(10)).toBe(false);
    expect(progress.advance(9)).toBe(false);
    expect(progress.advance(14)).toBe(true);
    expect(progress).toMatchObject({ match: 14, next: 15 });
  });

  test("a refusal in replicate at or below match is stale", () => {
    const progress = replicating(10);
    progress.recordSent(20);
    expect(progress.onRefusal(10, 3)).toBe(false);
    expect(progress.state).toBe("replicate");
    expect(progress.onRefusal(12, 3)).toBe(true);
    expect(progress).toMatchObject({ state: "probe", next: 11, inflight: 0 });
  });

  test("a refusal in probe counts for the append in progress only, and takes the hint", () => {
    const progress = new Progress(2, 21, 0, windowOf(2));
    progress.recordSent(20);
    expect(progress.onRefusal(15, 3)).toBe(false);
    expect(progress.onRefusal(20, 7)).toBe(true);
    expect(progress).toMatchObject({ next: 8, paused: false });
    expect(progress.onRefusal(7, 100)).toBe(true);
    expect(progress.next).toBe(7);
  });

  test("a hint never moves next to or below match", () => {
    const progress = new Progress(2, 21, 0, windowOf(2));
    progress.match = 12;
    expect(progress.onRefusal(20, 3)).toBe(true);
    expect(progress.next).toBe(13);
  });

  test("snapshot sends nothing and ignores refusals", () => {
    const progress = new Progress(2, 1, 0, windowOf(2));
    progress.becomeSnapshot();
    expect(progress.isPaused).toBe(true);
    expect(progress.onRefusal(0, 0)).toBe(false);
    progress.becomeProbe(51);
    expect(progress).toMatchObject({ state: "probe", next: 51, isPaused: false });
  });
});
