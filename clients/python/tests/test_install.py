"""The package installs outside the checkout, and the README's examples run with it."""

import os
import re
import subprocess
import sys

from kit import PACKAGE


def run(*command, **options):
    subprocess.run(list(map(str, command)), check=True, **options)


def wheel(folder):
    run(sys.executable, PACKAGE / "build_wheel.py", folder, "v1.2.3-rc1-4-gabc-dirty")
    (name,) = folder.glob("hapax-1.2.3rc1+4.gabc.dirty-py3-none-any.whl")
    return name


def test_install(tmp_path, server, key):
    target, pip = tmp_path / "site", (sys.executable, "-m", "pip", "--disable-pip-version-check")
    run(
        *pip,
        "install",
        "--no-index",
        "--no-deps",
        "--no-compile",
        "--no-build-isolation",
        "--target",
        target,
        wheel(tmp_path / "from"),
    )
    assert (target / "hapax/py.typed").exists()
    blocks = re.findall(r"```python\n(.*?)```", (PACKAGE / "README.md").read_text(), re.S)
    blocks = [block for block in blocks if "flask_jwt_extended" not in block]  # test_flask_jwt.py runs that one
    example = (
        "\n".join(blocks).replace("redis.Redis()", f"redis.Redis.from_url({server.url!r})").replace("order:7", key)
    )
    (tmp_path / "test_readme.py").write_text(f"""
import celery, pytest, types
from decimal import Decimal
from uuid import UUID
bank = types.SimpleNamespace(refund=lambda id, amount: amount)
app = celery.Celery()
{example}
def test_the_task(hapax_store):
    assert pay(UUID(int=1), 5) == f"paid 5 for celery:pay:{{UUID(int=1)}}"
def test_the_package(hapax_operation):
    assert hapax.__file__.startswith({str(target)!r})
    assert (value, replayed, hapax.current_operation()) == ("paid 5 for {key}", False, hapax_operation)
""")
    env = {**os.environ, "PYTHONPATH": str(target), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    run(sys.executable, "-m", "pytest", "-q", "-p", "hapax", cwd=tmp_path, env=env)  # the plugin, by its entry point
