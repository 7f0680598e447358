import type { TenantCredentials, TenantReport } from "../../src/listeners/http/tenant_types.ts";
import { askUser, type Field, type Question, type Values } from "../dialogs.tsx";
import { counted, withPlainNumbers } from "../format.ts";
import { messageOf } from "../hooks.ts";
import { notify } from "../keys/commit.tsx";
import { Copyable } from "../parts.tsx";
import { ReplyError } from "../reply.ts";
import { PREFIX, sendJson } from "../server.ts";
import { exactSize } from "./format.ts";

const POLICIES = [
  "noeviction",
  ...["lru", "lfu", "lrm", "random"].flatMap((order) => [`allkeys-${order}`, `volatile-${order}`]),
  "volatile-ttl",
];
const LIMITS: readonly (Field & { readonly name: keyof TenantReport })[] = [
  { name: "maxmemory", label: "Size, such as 500 MB (0: no limit)" },
  { name: "maxmemory-policy", label: "Eviction policy", options: POLICIES },
  { name: "maxclients", label: "Connections to each node (0: no limit)" },
  { name: "max-rate", label: "Commands a second on each node (0: no limit)" },
  { name: "max-indexes", label: "Search indexes" },
  { name: "max-work", label: "Work of one command, in milliseconds" },
];
const READ_ONLY = "Read-only";
const KEEP = "Stay valid until they are revoked";
const OLD = "All but the newest of each kind";

/** Asks until `send` succeeds or the user cancels. After an error, the fields keep their values. */
async function submit(question: Question, send: (values: Values) => Promise<void>): Promise<void> {
  const values = await askUser(question);
  if (values === undefined) return;
  try {
    await send(values);
  } catch (error) {
    if (!(error instanceof ReplyError)) throw error;
    const details = <p class="error" role="alert">{messageOf(error).replace(/^ERR /, "")}</p>;
    const fields = question.fields?.map((field) => ({ ...field, value: values[field.name] }));
    await submit({ ...question, details, fields }, send);
  }
}

/** Asks for a new tenant, and shows its credentials. */
export function add(): Promise<void> {
  const [size, policy] = LIMITS;
  const fields = [{ name: "name", label: "Name" }, { ...size, value: "0" }, policy];
  return submit({ title: "New tenant", confirm: "Create", fields }, async (values) => {
    const maxmemory = withPlainNumbers(values.maxmemory);
    showCredentials(await sendJson("POST", "/tenants", { ...values, maxmemory }));
  });
}

/** Sends only the limits that the user has changed: another administrator may change the others. */
export function changeLimits(tenant: TenantReport): Promise<void> {
  const shown = { ...tenant, maxmemory: exactSize(tenant.maxmemory) };
  const fields = LIMITS.map((field) => ({ ...field, value: String(shown[field.name]) }));
  return submit({ title: `Limits of ${tenant.name}`, confirm: "Apply", fields }, async (values) => {
    const changed = fields.filter(({ name, value }) => values[name] !== value);
    if (changed.length === 0) return;
    const limits = Object.fromEntries(
      changed.map(({ name }) => [name, withPlainNumbers(values[name])]),
    );
    await sendJson("PATCH", `/tenants/${tenant.name}`, limits);
    notify(`Changed the limits of ${tenant.name}`);
  });
}

/** Issues a new password, and shows it. */
export function rotate({ name }: TenantReport): Promise<void> {
  const fields = [
    { name: "kind", label: "Permissions", options: ["Read and write", READ_ONLY] },
    {
      name: "earlier",
      label: "Earlier passwords of this kind",
      options: [KEEP, "Stop working now"],
    },
  ];
  const question = { title: `New password for ${name}`, confirm: "Rotate", fields };
  return submit(question, async ({ kind, earlier }) => {
    const options = { readonly: kind === READ_ONLY, keep: earlier === KEEP };
    showCredentials(await sendJson("POST", `/tenants/${name}/rotate`, options));
  });
}

/** The choices of `revoke` that would revoke a password. */
export function revocable({ passwords, "readonly-passwords": readOnly }: TenantReport): string[] {
  return [...passwords > 1 || readOnly > 1 ? [OLD] : [], ...readOnly > 0 ? [READ_ONLY] : []];
}

/** Revokes the old or the read-only passwords. */
export function revoke(tenant: TenantReport): Promise<void> {
  return submit({
    title: `Revoke passwords of ${tenant.name}?`,
    text: "The connections that use them are closed.",
    confirm: "Revoke",
    isDangerous: true,
    fields: [{ name: "which", label: "Passwords", options: revocable(tenant) }],
  }, async ({ which }) => {
    const path = `/tenants/${tenant.name}/revoke`;
    const passwords = which === OLD ? "old" : "readonly";
    const { revoked } = await sendJson<{ revoked: number }>("POST", path, { passwords });
    notify(`Revoked ${counted(revoked, "password")} of ${tenant.name}`);
  });
}

/** Removes a tenant once the user has typed its name. */
export function remove({ name, keys }: TenantReport): Promise<void> {
  return submit({
    title: `Remove the tenant ${name}?`,
    text: `This deletes all its data (${counted(keys, "key")}) and closes its connections.`,
    confirm: "Remove",
    isDangerous: true,
    fields: [{ name: "typed", label: "Type its name to confirm" }],
    check: ({ typed }) => typed === name ? undefined : `The name is ${name}.`,
  }, async () => {
    await sendJson("DELETE", `/tenants/${name}`);
    notify(`Removed the tenant ${name}`);
  });
}

function showCredentials({ name, url, token }: TenantCredentials): void {
  const variables =
    `UPSTASH_REDIS_REST_URL=${location.origin}${PREFIX}\nUPSTASH_REDIS_REST_TOKEN=${token}`;
  void askUser({
    title: `Credentials of ${name}`,
    text: "Copy them now. They are not shown again.",
    details: (
      <>
        <Copyable label="Password and token" text={token} />
        <Copyable label="For Redis clients" text={url} />
        <Copyable label="For Upstash clients" text={variables} />
      </>
    ),
  });
}
