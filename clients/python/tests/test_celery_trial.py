"""The trial in `celery_trial`: one short seed, or `TRIAL_SEEDS` seeds from `HAPAX_SEED` on.

With `TRIAL_RELEASE=v0.8`, the worker has the package of that release.
"""

import json
import os
from concurrent.futures import ThreadPoolExecutor

import pytest
from celery_trial.judge import judge
from celery_trial.plan import draw
from celery_trial.run import run
from kit import PACKAGE
from released import unpack_release

SHORT_SEED = 41667  # one process, a killed worker, and a deploy while the store is unreachable
FIRST = int(os.environ.get("HAPAX_SEED") or 1)
SEEDS = range(FIRST, FIRST + int(os.environ["TRIAL_SEEDS"])) if "TRIAL_SEEDS" in os.environ else [SHORT_SEED]


@pytest.mark.parametrize("seed", SEEDS)
def test_a_job_does_what_it_would_do_without_hapax_and_does_it_once(seed, tmp_path):
    plan, release = draw(seed), os.environ.get("TRIAL_RELEASE")
    package = unpack_release(release, tmp_path).parent if release else PACKAGE / "src"
    print(f"To repeat: make test-celery-trial HAPAX_SEED={seed} TRIAL_SEEDS=1\nThe logs are in {tmp_path}\n{plan}")
    (tmp_path / "seed").write_text(str(seed))
    with ThreadPoolExecutor() as pool:
        runs = {"plain": pool.submit(run, plan, tmp_path / "plain")}
        runs["hapax"] = pool.submit(run, plan, tmp_path / "hapax", package)
    for name, events in runs.items():
        (tmp_path / name / "events").write_text("".join(json.dumps(vars(one)) + "\n" for one in events.result()))
    plain, events = (one.result() for one in runs.values())
    assert any(one.kind == "effect" for one in plain)
    assert not judge(plan, plain, events)
