import type { TenantId } from "../../storage/databases.ts";
import { SimProxy } from "../clients/proxied.ts";
import { ProxiedMessages } from "../clients/proxied_messages.ts";
import { consuming, copying, counting, producing } from "../workload/exchanges.ts";
import type { ShardWorld } from "./shard_world.ts";

/** The tenant whose clients are behind the proxy. */
export const PROXIED_TENANT: { id: TenantId; name: string; password: string } = {
  id: 2,
  name: "shop",
  password: `balsa_${"0".repeat(40)}`,
};
/** The moves with subscribers, and then those during which nodes fail. */
const QUIET_MOVES = 2;
const FAULTY_MOVES = 3;

/** What the operator and the faults can do to the tenant. */
export interface TenantEvents {
  /** Moves it to another shard. The move may fail while nodes do. */
  move(): Promise<void>;
  /** Begins or ends the faults of nodes at the steps of moves. */
  setFaulty(isFaulty: boolean): void;
}

/**
 * Moves a whole tenant whose clients are behind a proxy, while the proxy's connections break. Each
 * client must go on with exactly the expected replies and messages (protocol.md, H3 and H5).
 */
export async function moveBehindProxy(world: ShardWorld, events: TenantEvents): Promise<void> {
  const { random } = world;
  const proxy = new SimProxy(world, random, world.groups.flat(), {
    given: random.pick(world.groups),
    password: PROXIED_TENANT.password,
  });
  for (const each of [counting("n"), copying("page"), producing("jobs"), consuming("jobs")]) {
    proxy.addClient(each);
  }
  const messages = new ProxiedMessages(world, random, () => proxy.open());
  let counts = (): number[] => [...proxy.progress, messages.progress];
  const progress = async (): Promise<void> => {
    const before = counts();
    while (counts().some((count, at) => count <= before[at] + 1)) await world.sleep(50);
  };
  const move = async (): Promise<void> => {
    let isMoving = true;
    const moving = events.move().then(() => isMoving = false);
    for (; isMoving; await world.sleep(random.below(200))) proxy.breakLink();
    await moving;
    await progress();
  };
  await progress();
  for (let left = QUIET_MOVES; left > 0; left--) await move();
  // These faults may take all copies of a message, for which its subscriber is closed.
  messages.stop();
  counts = () => [...proxy.progress];
  events.setFaulty(true);
  for (let left = FAULTY_MOVES; left > 0; left--) await move();
  events.setFaulty(false);
  world.count("tenant moves behind a proxy", QUIET_MOVES + FAULTY_MOVES);
  proxy.closeClients();
  while (proxy.core.clients > 0) await world.sleep(50);
  proxy.core.stop();
}
