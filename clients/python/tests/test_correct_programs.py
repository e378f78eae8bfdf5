"""E9: a program that follows the manual meets no warning and no refusal, and its work runs once."""

import json
import os
import subprocess
import sys

import correct_programs
import pytest
from kit import PACKAGE


@pytest.fixture(scope="module")
def processes(server):
    """The output of a process with the first attempt and a double click, and that of another one with a retry."""
    command = sys.executable, correct_programs.__file__, server.url, "correct:"
    env = {**os.environ, "PYTHONPATH": str(PACKAGE / "src")}
    return [json.loads(subprocess.check_output([*command, *attempts], env=env)) for attempts in (["1", "2"], ["3"])]


@pytest.mark.parametrize("name", correct_programs.PROGRAMS)
def test_a_correct_program_runs_once_and_in_silence(processes, name):
    assert [events[name] for events in processes] == [[1, 1], [1]]
