import type { RaftState } from "./state.ts";
import type { HardState, Message, PersistToken, Ready, RoleChange } from "./types.ts";

/** The byte limit on the committed entries of one Ready, as a multiple of `appendBytesMax`. */
const COMMITTED_APPENDS_PER_READY = 4;
/** The limit on `messages`, and on `messagesAfterPersist`, in one Ready. The rest are deferred. */
const MESSAGES_PER_READY = 1024;

const NONE: readonly never[] = Object.freeze([]);

/** Collects the work for the caller into a Ready. Each item is returned once. */
export class ReadyMaker {
  readonly #state: RaftState;
  /** The term and vote that the caller was last given, to detect a change. */
  #lastHardState: HardState;
  /** The role, term and leader that the caller was last given, to detect a change. */
  #lastRole: RoleChange;

  constructor(state: RaftState) {
    this.#state = state;
    this.#lastHardState = state.options.hardState;
    this.#lastRole = { role: state.role, term: state.term, leader: state.leader };
  }

  /** Undefined when there is no work, and while a snapshot is being installed. */
  take(): Ready | undefined {
    const state = this.#state;
    const { install, log } = state;
    if (install !== undefined) return install.isHandedOut ? undefined : this.#takeInstall();
    const hardState = this.#takeHardState();
    if (
      hardState === undefined && !log.hasUnwritten && !log.hasCommitted &&
      state.messages.length === 0 && state.messagesAfterPersist.length === 0 &&
      state.readStates.length === 0 && state.readsFailed.length === 0 &&
      state.snapshotsNeeded.length === 0 && log.dropped.length === 0 && !this.#hasRoleChanged &&
      state.forgotten === undefined
    ) return undefined;
    return this.#make(hardState);
  }

  #make(hardState: HardState | undefined): Ready {
    const state = this.#state;
    const { log } = state;
    const entries = log.takeUnwritten();
    const mustPersist = hardState !== undefined || entries.length > 0;
    let messagesAfterPersist: readonly Message[] = NONE;
    let persistToken: PersistToken | undefined;
    if (mustPersist || (state.messagesAfterPersist.length > 0 && log.persistsInProgress)) {
      messagesAfterPersist = takeFirst(state.messagesAfterPersist, MESSAGES_PER_READY);
      persistToken = log.beginPersist(state, entries);
    } else {
      // No write is in progress, so the state that these messages reveal is already durable.
      for (const message of state.messagesAfterPersist) state.messages.push(message);
      state.messagesAfterPersist.length = 0;
    }
    const committed = log.takeCommitted(
      state.options.appendBytesMax * COMMITTED_APPENDS_PER_READY,
    );
    const { mustSync, forgotten } = state;
    state.mustSync = false;
    state.forgotten = undefined;
    return {
      hardState,
      commit: log.commit,
      entries,
      persistToken,
      mayDelay: hardState === undefined && !mustSync,
      messages: takeFirst(state.messages, MESSAGES_PER_READY),
      messagesAfterPersist,
      committed,
      readStates: takeFirst(state.readStates),
      readsFailed: takeFirst(state.readsFailed),
      snapshotsNeeded: takeFirst(state.snapshotsNeeded),
      dropped: takeFirst(state.log.dropped),
      installSnapshot: undefined,
      roleChange: this.#takeRoleChange(),
      forgotten,
    };
  }

  /**
   * The Ready for a snapshot has no entries to persist or apply. Messages and reads are deferred.
   */
  #takeInstall(): Ready {
    const state = this.#state;
    const install = state.install!;
    install.isHandedOut = true;
    const hardState = this.#takeHardState();
    return {
      hardState,
      commit: 0,
      entries: NONE,
      persistToken: hardState === undefined ? undefined : state.log.beginPersist(state),
      mayDelay: false,
      messages: NONE,
      messagesAfterPersist: NONE,
      committed: NONE,
      readStates: NONE,
      readsFailed: takeFirst(state.readsFailed),
      snapshotsNeeded: NONE,
      dropped: takeFirst(state.log.dropped),
      installSnapshot: install.meta,
      roleChange: this.#takeRoleChange(),
      forgotten: undefined,
    };
  }

  /**
   * Only a new term or vote needs a write of its own. The commit index is stored along with other
   * writes. It is only a hint, because a restarted node learns it again from the leader.
   */
  #takeHardState(): HardState | undefined {
    const { term, votedFor, log } = this.#state;
    const last = this.#lastHardState;
    if (term === last.term && votedFor === last.votedFor) return undefined;
    this.#lastHardState = { term, votedFor, commit: log.commit };
    return this.#lastHardState;
  }

  get #hasRoleChanged(): boolean {
    const { role, term, leader } = this.#state;
    const last = this.#lastRole;
    return role !== last.role || term !== last.term || leader !== last.leader;
  }

  #takeRoleChange(): RoleChange | undefined {
    if (!this.#hasRoleChanged) return undefined;
    const { role, term, leader } = this.#state;
    this.#lastRole = { role, term, leader };
    return this.#lastRole;
  }
}

/** Removes and returns the first items of a list. */
function takeFirst<T>(list: T[], countMax: number = list.length): readonly T[] {
  return list.length === 0 ? NONE : list.splice(0, countMax);
}
