// What the browser tests share: a directory, the processes of `simba`, and Chromium.

import assert from "node:assert/strict";
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { chownSync, mkdtempSync, mkdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { chromium } from "playwright-core";

export const [simba, pictures] = process.argv.slice(2).map((path) => resolve(path));
export const directory = mkdtempSync(join(tmpdir(), "simba-page-"));
mkdirSync(join(directory, "run"), { mode: 0o700 });
export const env = {
  PATH: process.env.PATH, HOME: directory, SIMBA_URL: `sqlite:${join(directory, "simba.db")}`, SIMBA_RUN_DIR: join(directory, "run"),
  SIMBA_SESSION__LEASE_DURATION: "12s",
};
export const children = [];

export function start(...args) {
  const child = spawn(simba, args, { env, cwd: directory, stdio: ["ignore", "ignore", "pipe"] });
  child.said = "";
  child.stderr.on("data", (text) => { child.said += text; });
  child.ended = new Promise((resolve) => child.on("exit", resolve));
  children.push(child);
  return child;
}

export async function until(what, holds) {
  const start = performance.now();
  while (!await holds()) {
    assert(performance.now() - start < 60_000, `never: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}

export async function address(server) {
  await until("the address", () => /http:\S+/.test(server.said));
  return server.said.match(/http:\S+/)[0];
}

export const output = (program, ...args) => execFileSync(program, args, { env, cwd: directory, encoding: "utf8", stdio: "pipe" }).trim();

// A private server that listens only on a socket in its own directory. Returns the function that stops it.
export async function postgres() {
  const data = mkdtempSync(join(tmpdir(), "simba-postgres-"));
  const options = { cwd: data, stdio: "ignore" };
  if (process.getuid() === 0) {
    [options.uid, options.gid] = ["-u", "-g"].map((flag) => Number(output("id", flag, "postgres")));
    chownSync(data, options.uid, options.gid);
  }

  execFileSync("initdb", ["-D", data, "-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync"], options);
  const server = spawn("postgres", ["-D", data, "-k", data, "-c", "listen_addresses="], options);
  await until("PostgreSQL", () => spawnSync("pg_isready", ["-h", data]).status === 0);
  env.SIMBA_URL = `postgres:///postgres?user=postgres&host=${data}`;

  return async () => {
    server.kill("SIGINT");
    await once(server, "exit");
    rmSync(data, { recursive: true });
  };
}

export const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM,
  args: ["--disable-gpu", "--disable-quic", "--disable-background-networking", "--disable-component-update", "--disable-sync",
    "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"],
});

export async function open(url, options) {
  const context = await browser.newContext({ viewport: { width: 1280, height: 900 }, ...options });
  const page = await context.newPage();
  page.faults = [];
  page.on("pageerror", (error) => page.faults.push(error.message));
  page.on("console", (message) => { if (message.type() === "error") page.faults.push(message.text()); });
  page.setDefaultTimeout(90_000);
  await page.goto(url);
  return page;
}

export const picture = async (page, name) => { if (pictures) await page.screenshot({ path: join(pictures, `${name}.png`), fullPage: true }); };
export const overflow = (page) => page.evaluate(() => document.documentElement.scrollWidth - innerWidth);

export async function stop() {
  children.forEach((child) => child.kill("SIGTERM"));
  await Promise.all(children.splice(0).map((child) => child.ended));
}

export async function finish() {
  await browser.close();
  await stop();
  rmSync(directory, { recursive: true, force: true });
}
