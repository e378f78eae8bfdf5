"""The package of a release, from the commit that CHANGELOG.md names. Tests build only the last release."""

import importlib.util
import re
import subprocess
import sys
from pathlib import Path
from types import ModuleType

ROOT = Path(__file__).resolve().parents[3]
COMMITS = dict(re.findall(r"(v[0-9.]+) is `([0-9a-f]+)`", (ROOT / "CHANGELOG.md").read_text(encoding="utf-8")))
*_, LAST_RELEASE = COMMITS


def unpack_release(release: str, folder: Path) -> Path:
    """Return the package's folder, which is below `folder`."""
    if release not in COMMITS:
        raise LookupError(f"CHANGELOG.md names no commit for {release}")
    archive = subprocess.check_output(["git", "archive", f"{COMMITS[release]}:clients/python/src/hapax"], cwd=ROOT)
    target = folder / release / "hapax"
    target.mkdir(parents=True)
    subprocess.run(["tar", "-x", "-C", target], input=archive, check=True)
    return target


def import_release(release: str, folder: Path) -> ModuleType:
    """Unpack the package into `folder`, and import it under a name of its own, so that it runs beside today's."""
    target = unpack_release(release, folder)
    spec = importlib.util.spec_from_file_location("hapax_" + release.replace(".", "_"), target / "__init__.py")
    assert spec and spec.loader
    package = sys.modules[spec.name] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(package)
    return package
