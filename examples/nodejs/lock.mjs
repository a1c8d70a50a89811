// A distributed lock for Node.js 26 or later. A child `simba run` holds it until its input is closed.
// See docs/guides/other-languages.md.

import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import net from "node:net";
import { constants } from "node:os";
import { createInterface } from "node:readline";

const HOLD = 'trap "" TERM INT; echo "$SIMBA_TOKEN $SIMBA_TERM_SOCK"; cat';
const ASK = 'require("node:net").connect(process.argv[1]).pipe(process.stdout)';

const DEFAULT_LEASE_MS = 15000;
const REPLY_TIMEOUT_MS = 1000;
// After a stop signal, simba can release the lock this long before the deadline.
const MARGIN_MS = 250;

/**
 * Calls `work({ token, remainingMs })` under the lock, and returns its result. `flags` are for `simba run`.
 *
 * Throws an error with simba's `exitCode` if the lock was not acquired, or was lost before its release.
 * Simba cannot stop `work`: check `remainingMs()` before each step, and fence each write with `token`.
 */
export async function withLock(name, flags, work) {
  if (valueOf(flags, "--once") !== undefined) {
    throw new Error("withLock cannot use --once, because simba does not learn whether the work succeeded; run the whole program under `simba run --once`");
  }

  // After --max-run, simba keeps the lock only for --kill-after. That must cover the last check's answer.
  let longestAnswer = Infinity;
  if (valueOf(flags, "--max-run") && !valueOf(flags, "--kill-after")) {
    const lease = valueOf(flags, "--lease");
    flags = [...flags, "--kill-after", lease ?? `${DEFAULT_LEASE_MS}ms`];
    // Simba's settings may have a longer lease.
    if (!lease) longestAnswer = DEFAULT_LEASE_MS - MARGIN_MS;
  }

  const child = spawn("simba", ["run", name, ...flags, "-c", HOLD], {
    // In its own process group, so that Ctrl-C reaches only this program.
    detached: true,
    stdio: ["pipe", "pipe", "inherit"],
  });
  const exited = new Promise((resolve) => {
    child.on("exit", (code, signal) => resolve(code ?? 128 + constants.signals[signal]));
  });
  await once(child, "spawn");
  // Closing the input of a dead child can fail. Its exit code reports the loss.
  child.stdin.on("error", () => {});

  const line = await firstLine(child.stdout);
  if (line === undefined) throw failure(`cannot acquire the lock "${name}"`, await exited);

  let result;
  try {
    const [, token, socket] = line.match(/^(\d+) (.+)$/);
    const check = async () => Math.min(await remainingMs(socket), longestAnswer);
    // A token can be too large for a Number.
    result = await work({ token: BigInt(token), remainingMs: check });
  } finally {
    child.stdin.end();
    await exited;
  }

  const exitCode = await exited;
  if (exitCode !== 0) throw failure(`lost the lock "${name}" before its release`, exitCode);
  return result;
}

/** The milliseconds for which the lock remains valid. 0 means stop. */
async function remainingMs(path) {
  const asked = performance.now();
  const reply = await ask(path);
  let deadline = asked + reply;

  // The reply has waited for a blocked event loop, and so might the next. A synchronous call cannot.
  const askedAgain = performance.now();
  if (reply > 0 && askedAgain - asked > REPLY_TIMEOUT_MS) {
    const { stdout } = spawnSync(process.execPath, ["-e", ASK, path], {
      env: { ...process.env, NODE_OPTIONS: "" },
      timeout: 5 * REPLY_TIMEOUT_MS,
    });
    deadline = askedAgain + (Number(stdout) || 0);
  }

  return Math.max(0, Math.floor(deadline - MARGIN_MS - performance.now()));
}

/** The socket's reply, or 0 if there is none. */
function ask(path) {
  return new Promise((resolve) => {
    const socket = net.connect(path);
    let reply = "";

    // After a blocked event loop, a single timer would fire before Node.js has read the reply.
    let turns = 0;
    const timer = setInterval(() => {
      if (++turns === 10) socket.destroy();
    }, REPLY_TIMEOUT_MS / 10);

    socket.on("data", (data) => (reply += data));
    socket.on("error", () => (reply = ""));
    socket.on("close", () => {
      clearInterval(timer);
      resolve(Number(reply) || 0);
    });
  });
}

/** The value in `--flag value` or `--flag=value`. */
function valueOf(flags, flag) {
  const words = flags.flatMap((word) => String(word).split("="));
  return words.includes(flag) ? words[words.lastIndexOf(flag) + 1] : undefined;
}

async function firstLine(input) {
  for await (const line of createInterface({ input })) return line;
}

function failure(text, exitCode) {
  return Object.assign(new Error(`${text}: simba exited with ${exitCode}`), { exitCode });
}
