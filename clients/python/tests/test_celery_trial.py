"""The trial in `celery_trial`: one short seed, or `TRIAL_SEEDS` seeds from `HAPAX_SEED` on and the cases for RabbitMQ.

With `TRIAL_RELEASE=v0.15`, the worker has the package of that release.
"""

import json
import os
from concurrent.futures import ThreadPoolExecutor

import pytest
from celery_trial import readme
from celery_trial.brokers import RabbitMQ
from celery_trial.judge import Events, judge
from celery_trial.plan import BEYOND_DELIVERY_LIMIT, Job, Plan, draw
from celery_trial.run import run
from kit import PACKAGE, has, since
from released import unpack_release

SHORT_SEED = 41667  # Redis, one process, a killed worker, and a deploy while the store is unreachable
FIRST = int(os.environ.get("HAPAX_SEED") or 1)
SEEDS = range(FIRST, FIRST + int(os.environ["TRIAL_SEEDS"])) if "TRIAL_SEEDS" in os.environ else [SHORT_SEED]

nightly = pytest.mark.skipif("TRIAL_SEEDS" not in os.environ, reason="make test-celery-trial runs it")
quorum = since("celery", "5.5", "a quorum queue")


@pytest.fixture(scope="module")
def rabbitmq(tmp_path_factory):
    with RabbitMQ(tmp_path_factory.mktemp("rabbitmq")) as rabbitmq:
        yield rabbitmq.start()


@pytest.fixture
def package(tmp_path):
    release = os.environ.get("TRIAL_RELEASE")
    return unpack_release(release, tmp_path).parent if release else PACKAGE / "src"


@pytest.fixture
def compare(request, package, tmp_path):
    """Play a plan without Hapax and with it, and return what the judge finds."""

    def compare(plan):
        print(f"The logs are in {tmp_path}\n{plan}")
        rabbitmq = None if plan.broker == "redis" else request.getfixturevalue("rabbitmq")
        with ThreadPoolExecutor() as pool:
            runs = {"plain": pool.submit(run, plan, tmp_path / "plain", rabbitmq)}
            runs["hapax"] = pool.submit(run, plan, tmp_path / "hapax", rabbitmq, package)
        for name, events in runs.items():
            (tmp_path / name / "events").write_text("".join(json.dumps(vars(one)) + "\n" for one in events.result()))
        plain, events = (one.result() for one in runs.values())
        assert any(one.kind == "effect" for one in plain)
        return judge(plan, plain, events)

    return compare


@pytest.mark.parametrize("seed", SEEDS)
def test_a_job_does_what_it_would_do_without_hapax_and_does_it_once(seed, compare, tmp_path):
    print(f"To repeat: make test-celery-trial HAPAX_SEED={seed} TRIAL_SEEDS=1")
    (tmp_path / "seed").write_text(str(seed))
    plan = draw(seed)
    if plan.broker == "quorum" and not has("celery", "5.5"):
        plan.broker = "classic"
    assert not compare(plan)


@nightly
@quorum
@pytest.mark.parametrize("routing", ["default", "queue", "routing key", "bindings"])
def test_a_job_waits_long_in_a_quorum_queue(compare, routing):
    jobs = [Job("job", "kill process", after_effect=False)]
    assert not compare(Plan(jobs, "quorum", routing, mode="lease", lease_ends_after=BEYOND_DELIVERY_LIMIT))


@nightly
def test_a_killed_replacement_runs_again(compare):
    jobs = [Job("job", "kill process", after_effect=False, canvas="replace")]
    assert not compare(Plan(jobs, "classic", mode="lease"))


@nightly
@pytest.mark.parametrize("broker", ["classic", pytest.param("quorum", marks=quorum)])
def test_each_step_of_the_canvas_in_the_readme_happens_once(rabbitmq, package, tmp_path, broker):
    plan = Plan(readme.jobs(), broker, from_readme=True, concurrency=2)
    events = Events(run(plan, tmp_path / "hapax", rabbitmq, package))
    assert sorted(one.job for one in events.of("effect")) == sorted(readme.EFFECTS)
    assert len(events.of("cut")) == len(readme.EFFECTS)
    assert events.of("returned", job="lost", state="OutcomeUnknown"), "no copy has reported the failure again"


def outlasting(reconnects):
    jobs = [Job("job", "outlast", canvas="chain")]
    return Plan(jobs, "classic", concurrency=2, consumer_timeout_ms=2000, reconnects=reconnects)


@nightly
def test_a_job_that_outlasts_the_consumer_timeout_ends_its_worker(rabbitmq, package, tmp_path):
    with pytest.raises(AssertionError, match="the worker has ended by itself"):
        run(outlasting(reconnects=False), tmp_path / "hapax", rabbitmq, package)


@nightly
def test_a_worker_that_reconnects_finishes_such_a_job_once(rabbitmq, package, tmp_path):
    events = Events(run(outlasting(reconnects=True), tmp_path / "hapax", rabbitmq, package))
    assert [one.job for one in events.of("effect")] == ["job", "job+"]
    assert len(events.of("worker started")) == 1
