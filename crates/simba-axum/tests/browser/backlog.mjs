// A bad morning on PostgreSQL: 30 leaders, 300 jobs, and a job that owes 700 runs.

import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { address, directory, env, finish, open, output, overflow, picture, postgres, simba, start, stop, until } from "./stage.mjs";

const write = (name, text = "") => writeFileSync(join(directory, name), text);
const repaired = () => existsSync(join(directory, "repaired")) ? readFileSync(join(directory, "repaired"), "utf8").trim().split("\n") : [];
const owed = () => JSON.parse(output(simba, "history", "sync", "--owed", "--json")).owed.filter((time) => time.final).map((time) => time.scheduled);
const range = (length, make) => Array.from({ length }, (_, n) => make(n));

const stopPostgres = await postgres();
try {
  output(simba, "schema", "apply", "--yes");
  write("password", "open-sesame\n");
  write("tenants.toml", range(299, (n) => `[jobs.tenant-${100 + n}]\ncron = "0 3 1 1 *"\ncommand = "true"\n`).join(""));
  const sync = () => start("every", "sync", "--every", "10s", "--node", "web-1", "--lease", "5m", "--renew", "1s",
    "-c", 'test -z "$SIMBA_BY_HAND" && exec sleep 4; test -e fixed || exit 3; echo $SIMBA_SCHEDULED_AT >> repaired');

  // The job was paused 7,000 seconds ago.
  const library = output("faketime", "-m", "-f", "+0", "printenv", "LD_PRELOAD");
  Object.assign(env, { LD_PRELOAD: library, FAKETIME: "-7000", FAKETIME_DONT_FAKE_MONOTONIC: "1", NO_FAKE_STAT: "1" });
  sync();
  await until("the job", () => JSON.parse(output(simba, "jobs", "--json")).jobs[0]?.next);
  output(simba, "pause", "sync", "--reason", "migration");
  await stop();
  delete env.LD_PRELOAD;
  output(simba, "resume", "sync");
  sync();

  const url = await address(start("serve", "--listen", "0", "--password-file", "password", "--allow-actions"));
  const page = await open(url.replace("//", "//ada:open-sesame@"));
  const patient = ["--lease", "5m", "--renew", "30s"];
  start("cron", "tenants.toml", "--node", "web-2", ...patient);
  range(29, (n) => start("lead", `service-${10 + n}`, "--node", `web-${2 + n % 3}`, ...patient, "--", "sleep", "1000"));
  [2, 3].forEach((n) => start("join", "billing", "--partitions", "12", "--node", `web-${n}`, ...patient, "--", "sleep", "1000"));
  start("run", "account", "--key", "Jürgen <b>", "--node", "web-4", ...patient, "--", "sleep", "1000");
  const mailer = start("lead", "mailer", "--node", "web-5", "--lease", "20s", "--", "sleep", "1000");
  const locks = range(21, (n) => start("run", `import-${n}`, "--node", `app-${n}`, "--lease", "20s", "--", "sleep", "1000"));
  await page.locator("#leaders h2", { hasText: "30" }).waitFor();
  await page.locator("#jobs h2", { hasText: "300" }).waitFor();
  await until("the locks", async () => await page.locator("[id^=lease-import]").count() === 21);

  const press = (name, within = page) => within.getByRole("button", { name, exact: true }).first().click();
  const confirm = () => page.locator("[name=confirm]:enabled").click();
  const says = (selector, hasText) => page.locator(selector, { hasText }).first().waitFor();
  async function pictures(name) {
    for (const [width, colorScheme] of [[390, "dark"], [390, "light"], [1280, "dark"], [1280, "light"]]) {
      await page.setViewportSize({ width, height: 800 });
      await page.emulateMedia({ colorScheme });
      assert.equal(await overflow(page), 0, `${name} at ${width}`);
      await picture(page, `backlog-${name}-${width}-${colorScheme}`);
    }
  }

  // Later losses do not displace a dead leader.
  mailer.kill("SIGKILL");
  await says("#verdict", "mailer has had no owner since web-5 lost it");
  locks.forEach((lock) => lock.kill("SIGKILL"));
  await says("#free", "22 free");
  assert.match(await page.locator("#verdict > li").first().innerText(), /^mailer has had no owner/);
  await says("#job-sync", /owes 7\d\d runs/);
  await pictures("overview");

  await page.setViewportSize({ width: 390, height: 800 });
  assert(await page.locator("#job-sync [data-action=repair]").isVisible(), "a phone shows the repair in a long list");
  await page.setViewportSize({ width: 1280, height: 800 });

  // The filter finds a key by its text, applies to nodes, and survives a detail view.
  await page.locator("#filter").fill("jürgen");
  await says("#jobs", "No job matches");
  assert.deepEqual(await page.locator(".filtered :is(tbody th, li):visible").allInnerTexts(), ["~account=Jürgen <b>"]);
  await picture(page, "backlog-filter");
  await page.locator("#filter").fill("sync");
  await page.locator("#job-sync th a[href*='filter=sync']").click();
  await page.getByText("Overview").click();
  assert.equal(await page.locator("#filter").inputValue(), "sync");
  await page.locator("#job-sync th a").click();

  // The row under the pointer stays while a run comes and goes, and the banner above it changes.
  const row = page.locator("#owed tbody tr").nth(2);
  await row.hover();
  const { y } = await row.boundingBox();
  for (const state of ["attached", "detached"]) {
    await page.locator("[data-action=cancel]").waitFor({ state });
    assert(Math.abs((await row.boundingBox()).y - y) < 1, state);
  }
  output(simba, "pause", "sync", "--reason", "a long reason ".repeat(12));
  await says("#job", "a long reason");
  assert(Math.abs((await row.boundingBox()).y - y) < 1, "a longer state");
  output(simba, "resume", "sync");
  await page.mouse.move(0, 0);
  await page.locator("[data-action=pause]").waitFor();
  await pictures("job");

  // A repair does not run during a pause that its dialog has not shown.
  await press("Repair");
  output(simba, "pause", "sync", "--reason", "wrong <b>amounts</b>");
  await confirm();
  await says("output", /has changed since you opened the dialog.*wrong <b>amounts<\/b>/);
  await press("Close");
  assert.doesNotMatch(output(simba, "history", "sync"), /\(repair\)/);

  // It runs for somebody who has seen the pause. Its notice has the outcome, and goes after a success.
  await says("#job", "wrong <b>amounts</b>");
  await press("Repair");
  await confirm();
  await says("#results .failed", "Outcome: failed, code 3, repair");
  await pictures("notice");
  write("fixed");
  const times = owed();
  output(simba, "repair", "sync", "--at", times[0]);
  await page.locator("#results li").waitFor({ state: "detached" });

  // A range shows its count first, then its progress and its outcome.
  await press("Repair all");
  await says("#action-note", /^0 runs. This leaves out (69|7\d)\d/);
  assert(await page.locator("[name=confirm]").isDisabled());
  await page.getByLabel("Include the runs").check();
  await says("#action-note", /^(69|7\d)\d runs from/);
  await pictures("range");
  await page.getByLabel("Up to").fill(times[5]);
  await says("#action-note", /^5 runs from/);
  await confirm();
  await says("#range.running", /ada has repaired \d of 5 runs so far/);
  await says("#range.succeeded", "ada has repaired 5 of 5 runs");
  assert.deepEqual(repaired(), times.slice(0, 6));

  await press("Mark all done");
  await page.getByLabel("Reason").fill("synced by the migration");
  await confirm();
  await says("#range", "ada has marked");
  await page.locator("#range.succeeded").waitFor({ timeout: 600_000 });
  // The pause goes on, and owes later runs.
  assert.deepEqual([owed().filter((time) => times.includes(time)), repaired().length], [[], 6]);
  await picture(page, "backlog-settled");

  // A pause's notice goes with the pause.
  await press("Resume");
  await confirm();
  await press("Pause");
  await page.getByLabel("Duration").fill("1h");
  await confirm();
  await says("#results .done", /Paused. The pause skips \d+ runs from [\d-]+ [\d:]+ UTC/);
  await press("Close");
  output(simba, "resume", "sync");
  await page.locator("#results li").waitFor({ state: "detached" });

  // The focus stays in the page after a manual run.
  await page.locator("h1 a").click();
  await press("Run now", page.locator("#job-tenant-100"));
  await confirm();
  await says("#results .done", "Outcome: ok, manual");
  assert.equal(await page.evaluate(() => document.activeElement.closest("tr")?.id), "job-tenant-100");

  assert.deepEqual(page.faults.filter((fault) => !/409/.test(fault)), []);
  console.log("the backlog is settled");
} finally {
  await finish();
  await stopPostgres();
}
