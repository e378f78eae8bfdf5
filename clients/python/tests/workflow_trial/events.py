"""What the processes of one trial tell the test, in a file that outlives them."""

import json
from pathlib import Path

ORDER, CENTS = "7", 500


def note(kind, text=""):
    with open("events", "a") as file:
        file.write(json.dumps([kind, text]) + "\n")


def noted(kind, folder=Path()):
    lines = (folder / "events").read_text().split("\n")[:-1]
    return [text for its_kind, text in map(json.loads, lines) if its_kind == kind]


async def note_end(workflow):
    """Note the receipt, or the error with its causes. A cancelled workflow has not ended."""
    try:
        note("ended", await workflow)
    except Exception as error:
        causes = [error]
        while cause := causes[-1].__cause__:
            causes.append(cause)
        note("ended", f"failed: {causes!r}")
