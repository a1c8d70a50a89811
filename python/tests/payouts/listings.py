"""Turns each listing of the manual into the command of a host.

`shorter` maps a duration of the recipe to the one that a test can wait for, both in seconds.
"""

import re
import sys
from pathlib import Path

HERE = Path(__file__).parent
DOCS = HERE.parents[2] / "docs"

GRACE = 60
RETRY_DELAY = 300
TIME_LIMIT = 1800


def section(page: str) -> str:
    text = (DOCS / page).read_text().split("# A job that must not be lost\n")[1]
    return text.split("\n##")[0]


def block(page: str, language: str) -> str:
    [code] = re.findall(rf"```{language}\n(.*?)```", section(page), re.DOTALL)
    return code


def cli(directory: Path, shorter: dict[int, int]) -> list[str]:
    for program in "sellers-due", "pay", "page":
        (directory / program).symlink_to(HERE / "application.sh")
    (directory / "pay-out").write_text(block("guides/job-recipes.md", "sh").replace("/srv/app/", "./"))

    # A script that was just written can be busy, if another thread has forked meanwhile.
    jobs = block("guides/job-recipes.md", "toml").replace("/srv/app/pay-out", "sh pay-out")
    for written, seconds in shorter.items():
        jobs = jobs.replace(f'"{written // 60}m"', f'"{seconds}s"')
    (directory / "jobs.toml").write_text(jobs.replace("/srv/app/", "./"))

    grace = [f"--grace={shorter[GRACE]}s"] if GRACE in shorter else []
    return ["simba", "cron", "jobs.toml", *grace]


def python(directory: Path, shorter: dict[int, int]) -> list[str]:
    (directory / "billing.py").symlink_to(HERE / "application.py")

    code = (DOCS.parent / "examples/python-jobs/payouts.py").read_text()
    code = code.replace("simba.Client(", "simba.Client(env=True, ")
    for written, seconds in shorter.items():
        code = code.replace(f"={written},", f"={seconds},")
    (directory / "payouts.py").write_text(code)

    return [sys.executable, "payouts.py"]


def rust(program: str, shorter: dict[int, int]) -> list[str]:
    durations = [f"SHORTEN_{written}={seconds}" for written, seconds in shorter.items()]
    return ["env", *durations, program, "--nocapture", "--exact", "payouts_on_postgres", "service"]
