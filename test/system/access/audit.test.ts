import { expect, test } from "bun:test";
import { startBalsa, until } from "../harness.ts";
import { ask, command } from "../http_client.ts";
import { RespClient } from "../resp_client.ts";

test.each(["json", "text"])(
  "the audit log in %s says who did what, without secrets",
  async (format) => {
    const isProxied = format === "json";
    const node = await startBalsa({
      args: [
        "--password",
        "secret-1",
        "--token",
        "secret-2",
        "--log-format",
        format,
        "--trusted-proxies",
        isProxied ? "127.0.0.1,192.0.2.0/24" : "192.0.2.0/24",
      ],
    });
    const [client, monitor] = await Promise.all([1, 2].map(() => RespClient.open(node.port)));
    await monitor.pipeline([["AUTH", "secret-1"], ["MONITOR"]]);
    await client.pipeline([
      ...Array(50).fill("AUTH secret-3"),
      "AUTH secret-1 default",
      "HELLO 2 SETNAME auth AUTH default secret-1",
      "CONFIG SET loglevel nothing slowlog-log-slower-than 0",
      "SENTINEL SET main auth-pass secret-4",
      "ACL SETUSER ann on >secret-5 ~* &* +@all",
      "ACL DRYRUN ann AUTH secret-5",
      "TENANT ADD shop",
      "MULTI",
      "CONFIG SET masterauth secret-6",
      "FLUSHDB",
      "EXEC",
      "EVAL redis.call('flushall') 0",
    ].map((line: string) => line.split(" ")));
    const from = (token: unknown) => ({
      Authorization: `Bearer ${token}`,
      "X-Forwarded-For": "198.51.100.1, 203.0.113.7, 192.0.2.1",
    });
    const headers = from(await client.command("ACL", "RESTTOKEN", "ann", "secret-5"));
    await command(node.httpPort, ["FLUSHALL"], { ...headers, "Idempotency-Key": "a" });
    await (await fetch(`http://127.0.0.1:${node.httpPort}/backup`, { headers: from("secret-2") }))
      .arrayBuffer();
    const body = JSON.stringify({ command: ["CONFIG", "SET", "maxmemory", "1gb"], version: 0 });
    await fetch(`http://127.0.0.1:${node.httpPort}/console/api/configure`, {
      method: "POST",
      body,
      headers,
    });
    await client.command("SET", "a", "1");
    await client.command("RESTORE", "b", "0", await client.command("DUMP", "a") as string);
    await ask(node.httpPort, "/echo/last", { headers });
    const host = isProxied ? "203.0.113.7" : "127.0.0.1";
    let seen = "";
    while (!seen.includes('"last"')) seen += await monitor.readRaw();
    expect(seen).toMatch(new RegExp(`${host}:\\d+\\] "echo"`));
    const slowLog = `${await client.command("SLOWLOG", "GET", "-1")}`;
    expect(slowLog).toContain(`echo,last,${host}:`);
    await node.stop();
    await until(() => node.output().includes("times"), "the summary");
    expect(seen + slowLog + node.output()).not.toContain("secret-");

    const lines = node.output().split("\n").filter((line) => /category\W+audit/.test(line)).map((
      line,
    ) =>
      (isProxied
        ? Object.values(JSON.parse(line)).slice(2).join(" ")
        : line.slice(31).replace(/\w+=|"/g, ""))
        .replace(" audit", ":").replace(/:\d+/, "")
    );
    expect(lines).toEqual([
      "login failed: default 127.0.0.1",
      "login failed: (redacted) 127.0.0.1",
      "settings changed: default 127.0.0.1 CONFIG SET loglevel,slowlog-log-slower-than",
      "users changed: default 127.0.0.1 ACL SETUSER ann",
      "tenant changed: default 127.0.0.1 TENANT ADD shop",
      "data flushed: default 127.0.0.1 FLUSHDB 0",
      "settings changed: default 127.0.0.1 CONFIG SET masterauth",
      "data flushed: default 127.0.0.1 FLUSHALL",
      "token issued: default 127.0.0.1 ACL RESTTOKEN ann",
      `data flushed: ann ${host} FLUSHALL`,
      `data downloaded: (token) ${host} /backup backup`,
      `settings changed: ann ${host} CONFIG SET maxmemory`,
      "keys restored: default 127.0.0.1 RESTORE",
    ].toSpliced(
      lines.findIndex((line) => line.endsWith(" 49")),
      0,
      "login failed: default 127.0.0.1 49",
    ));
  },
);
