#!/usr/bin/env python3
"""Fails if a file cites a path of this repository that does not exist.

Error messages, comments, charts, workflows and guides cite paths such as `docs/limitations.md`.
A citation is a path that begins with a top-level directory, and ends with a slash or with the
extension of a source file. It may also be relative to a directory above the citing file.
"""

import re
import subprocess
import sys
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[1]
DIRECTORIES = (
    "bench|broker|charts|cli|crds|docs|e2e|examples|libs|manifests|operator|services|tools"
)
ENDING = r"\.(?:md|rs|py|sh|toml|yaml|properties|sql|xml)|/"
CITATION = re.compile(
    rf"(?<![\w./$}}@-])(?:{DIRECTORIES})/[\w./-]+(?:{ENDING})(?![\w/*{{$<-]|\.\w)"
)


def is_present(citation, citing_file):
    return any((REPOSITORY / directory / citation).exists() for directory in citing_file.parents)


def main():
    command = ["git", "grep", "-I", "--line-number", "--extended-regexp", f"({DIRECTORIES})/"]
    matches = subprocess.check_output(command, cwd=REPOSITORY, text=True)

    problems = []
    for match in matches.splitlines():
        file, line_number, text = match.split(":", 2)
        for citation in CITATION.findall(text):
            if not is_present(citation, Path(file)):
                problems.append(f"{file}:{line_number}: {citation} does not exist")
    return "\n".join(problems) or 0


if __name__ == "__main__":
    sys.exit(main())
