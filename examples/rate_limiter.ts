// A rate limiter over HTTP that counts each request exactly once, also when it is retried.
import { randomUUID } from "node:crypto";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";

const URLS =
  (process.env.URLS ?? "http://127.0.0.1:8080,http://127.0.0.1:8081,http://127.0.0.1:8082").split(
    ",",
  );
const LIMIT = 100;
const WINDOW_SECONDS = 600;
const ATTEMPTS = 30;

/** Counts a request of a user, and returns its number in the current window. */
async function count(user: string): Promise<number> {
  const key = `requests:${user}`;
  const body = JSON.stringify([["INCR", key], ["EXPIRE", key, WINDOW_SECONDS, "NX"]]);
  const token = process.env.BALSA_PASSWORD;
  const headers = {
    "Idempotency-Key": randomUUID(),
    ...(token && { Authorization: `Bearer ${token}` }),
  };
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const url = `${URLS[attempt % URLS.length]}/multi-exec`;
    const answer = await fetch(url, {
      method: "POST",
      headers,
      body,
      signal: AbortSignal.timeout(5000),
    })
      .then(async (response) => ({ status: response.status, text: await response.text() }))
      .catch(() => undefined);
    if (answer?.status === 200) return JSON.parse(answer.text)[0].result;
    if (answer !== undefined && answer.status < 500) throw new Error(answer.text);
    await sleep(50 * attempt);
  }
  throw new Error("no node answers");
}

for (;;) {
  const number = await count("alice");
  console.log(`request ${number} ${number <= LIMIT ? "allowed" : "denied"}`);
  await sleep(20);
}
