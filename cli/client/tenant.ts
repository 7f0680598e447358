import { utf8Decode, utf8Encode } from "../../src/base/bytes.ts";
import { isTenantPassword } from "../../src/commands/tenants/passwords.ts";
import { ErrorReply } from "../../src/resp/reply.ts";
import { ConnectionError, type RespClient } from "./resp_client.ts";
import { readInfo } from "./retry.ts";

/**
 * Makes a connection one of the tenant `name`, unless its password has done so. Returns the name of
 * its tenant; undefined for the default one. After a refusal it closes the connection, and throws
 * ConnectionError.
 */
export async function enterTenant(
  client: RespClient,
  password: string,
  name: string | undefined,
): Promise<string | undefined> {
  let refusal: string;
  if (isTenantPassword(password)) {
    const { tenant } = await readInfo(client, "server");
    if (tenant !== undefined && (name ?? tenant) === tenant) return tenant;
    refusal = tenant === undefined
      ? "The server does not report the tenant of this password: try again"
      : `The password belongs to tenant '${tenant}': pass that of '${name}', or an administrator's`;
  } else {
    const reply = name === undefined ? null : await client.call("TENANT", "USE", utf8Encode(name));
    if (!(reply instanceof ErrorReply)) return name;
    refusal = `The server refuses: ${utf8Decode(reply.text)}`;
  }
  client.close();
  throw new ConnectionError(refusal);
}
