// Actions while colleagues, jobs and servers change things, and the front page before and during an incident.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { address, directory, finish, open, overflow, picture, start, until } from "./stage.mjs";

const run = (...args) => start(...args).ended;
const write = (name, text = "") => writeFileSync(join(directory, name), text);
const job = (name, command = "true") => `[jobs.${name}]\ncron = "0 3 1 1 *"\ncommand = "${command}"\n`;

try {
  assert.equal(await run("schema", "apply", "--yes"), 0);
  write("password", "open-sesame\n");
  write("main.toml", job("backup") + job("payroll"));
  write("tenants.toml", Array.from({ length: 6 }, (_, n) => job(`tenant-${n}`)).join(""));
  const host = start("cron", "main.toml", "--node", "worker-7d9f8b6c5-x2k4p.eu-central-1.compute.internal", "--lease", "5m", "--renew", "1s");
  const tenants = start("cron", "tenants.toml", "--node", "web-2");
  const mailer = start("lead", "mailer", "--node", "web-2", "--", "sleep", "1000");
  start("every", "invoices", "--every", "3s", "--node", "web-1", "-c", "test ! -e broken");
  const server = start("serve", "--listen", "0", "--password-file", "password", "--allow-actions");
  const page = await open((await address(server)).replace("//", "//ada:open-sesame@"));

  const button = (name, action) => page.locator(`#job-${name} [data-action=${action}]:enabled`);
  const result = (text) => page.locator("#results li", { hasText: text });
  const close = () => page.getByRole("button", { name: "Close" }).click();
  const confirm = () => page.locator("[name=confirm]").click();
  const isOnScreen = (locator) => locator.evaluate((element) => {
    const { top, bottom } = element.getBoundingClientRect();
    return top >= 0 && bottom <= innerHeight;
  });
  async function pictures(name) {
    for (const [width, height] of [[390, 720], [1280, 900]]) {
      await page.setViewportSize({ width, height });
      assert.equal(await overflow(page), 0, `${name} at ${width}`);
      await picture(page, `front-${name}-${width}`);
    }
  }

  await until("all jobs", async () => await page.locator("#jobs tbody tr").count() === 9 && await page.locator("#lease-mailer").count());
  await page.locator("#verdict.well").waitFor();
  await pictures("healthy");
  assert((await page.locator("#job-backup").boundingBox()).height < 70, "a long host name takes two lines");

  // Resume does not lift a pause that a colleague adds while its dialog is open.
  await run("pause", "payroll", "--reason", "migration");
  await button("payroll", "resume").click();
  await run("pause", "payroll", "--reason", "wrong amounts");
  await confirm();
  await page.locator("output", { hasText: "has changed since you opened the dialog" }).waitFor();
  await close();
  await page.locator("#job-payroll", { hasText: "migration; wrong amounts" }).waitFor();
  assert.equal(await result("payroll").count(), 0, "the dialog has shown the refusal");

  // The focus stays near a button that has gone.
  await button("payroll", "resume").click();
  await confirm();
  await button("payroll", "pause").waitFor();
  assert.equal(await page.evaluate(() => document.activeElement.closest("tr")?.id), "job-payroll");

  // A refusal and a success both appear after their dialog was closed.
  host.kill("SIGSTOP");
  try {
    for (const reply of [/nothing ran/, /Outcome: ok, manual/]) {
      await button("backup", "run").click();
      await confirm();
      await close();
      await result(/Run now: backup.*Waiting/).waitFor();
      if (reply.test("Outcome: ok, manual")) host.kill("SIGCONT");
      await result(reply).waitFor();
      assert(await isOnScreen(result(reply)));
    }
  } finally {
    host.kill("SIGCONT");
  }

  // A frozen server: the request times out, the notice stays on the screen, and no button works.
  await button("payroll", "run").click();
  server.kill("SIGSTOP");
  try {
    await confirm();
    await close();
    await result(/Run now: payroll.*The outcome is unknown/).waitFor();
    await page.setViewportSize({ width: 390, height: 720 });
    await page.locator("footer").scrollIntoViewIfNeeded();
    assert(await isOnScreen(page.locator("#cut-off")));
    assert.equal(await page.locator("[data-action]:enabled").count(), 0);
    assert.match(await page.title(), /^Stale: /);
    await pictures("stale");
  } finally {
    server.kill("SIGCONT");
  }
  await page.locator("#cut-off").waitFor({ state: "hidden" });
  while (await result("Dismiss").count()) await result("Dismiss").first().getByText("Dismiss").click();

  // A focused button keeps its action when its job fails.
  await button("invoices", "pause").focus();
  write("broken");
  await button("invoices", "repair").waitFor();
  assert.equal(await page.evaluate(() => document.activeElement.dataset.action), "pause");

  [tenants, mailer].forEach((process) => process.kill("SIGKILL"));
  start("lead", "crasher", "--node", "web-1", "-c", "sleep 1; exit 1");
  for (const text of ["have no leader since web-2", "mailer has had no owner", "crasher is in a crash loop"]) {
    await page.locator("#verdict", { hasText: text }).waitFor();
  }
  assert.match(await page.title(), /^\(\d\) /);
  await pictures("incident");

  // On a phone, the problems leave room for the result of a filter.
  await page.setViewportSize({ width: 390, height: 720 });
  await page.locator("#filter").fill("payroll");
  await until("one row", async () => await page.locator("#jobs tbody tr").count() === 1);
  assert(await isOnScreen(page.locator("#job-payroll")));
  await picture(page, "front-filter-390");

  assert.deepEqual(page.faults.filter((fault) => !/409/.test(fault)), []);
  console.log("each action has its result");
} finally {
  await finish();
}
